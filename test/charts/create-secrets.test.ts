/** The script that generates secrets, against a model of the Kubernetes API. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { json } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SecretKeys } from '../../src/lib/secret-keys.ts'
import { TestCa } from '../support/certificates.ts'

const test = suite('create-secrets.mjs')

const SCRIPT = readFileSync(new URL('../../charts/jackdaw/create-secrets.mjs', import.meta.url), 'utf8')
const ca = new TestCa()
const files = ca.issue('api')

interface Secret {
  readonly metadata: { readonly name: string; readonly labels?: object }
  readonly stringData: Readonly<Record<string, string>>
}

class Cluster {
  readonly secrets = new Map<string, Secret>()
  /** The secret that the running pod `jackdaw-0` has mounted. */
  mounted = 'jackdaw-members'
  /** The resource for which the account has no permission. */
  forbidden = ''

  async generate(): Promise<{ readonly isDone: boolean; readonly output: string }> {
    const tls = { cert: readFileSync(files.cert), key: readFileSync(files.key) }
    await using server = createServer(tls, async (request, response) => {
      const secret = request.method === 'POST' ? ((await json(request)) as Secret) : null
      const [status, body] = this.#respond(new URL(request.url ?? '', 'https://api'), secret)
      response.writeHead(request.headers.authorization === 'Bearer own' ? status : 401).end(JSON.stringify(body))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    using account = mkdtempDisposableSync(`${tmpdir()}/jackdaw-account-`)
    copyFileSync(ca.file, `${account.path}/ca.crt`)
    writeFileSync(`${account.path}/token`, 'own')
    writeFileSync(`${account.path}/namespace`, 'shop')
    const env = {
      ACCOUNT: account.path,
      KEYS_SECRET: 'jackdaw-members',
      PASSWORD_SECRET: 'jackdaw-auth',
      METADATA: '{"labels":{"owner":"shop"}}',
      MEMBER_SELECTOR: 'app.kubernetes.io/name=jackdaw',
      KUBERNETES_SERVICE_HOST: '127.0.0.1',
      KUBERNETES_SERVICE_PORT: String((server.address() as AddressInfo).port),
    }
    return await new Promise((resolve) =>
      execFile(process.execPath, ['--input-type=module', '--eval', SCRIPT], { env }, (error, stdout, stderr) =>
        resolve({ isDone: error === null, output: stdout + stderr }),
      ),
    )
  }

  #respond({ pathname, searchParams }: URL, secret: Secret | null): [number, object] {
    const resource = pathname.replace('/api/v1/namespaces/shop/', '')
    if (resource === this.forbidden) return [403, { message: 'forbidden' }]
    const pod = { metadata: { name: 'jackdaw-0' }, spec: { volumes: [{}, { secret: { secretName: this.mounted } }] } }
    if (resource === 'pods') return [200, { items: [pod] }]
    if (resource !== 'secrets' || secret === null) return [404, {}]
    if (this.secrets.has(secret.metadata.name)) return [409, { reason: 'AlreadyExists' }]
    if (searchParams.get('dryRun') !== 'All') this.secrets.set(secret.metadata.name, secret)
    return [201, secret]
  }
}

test('it creates a random key and password with their labels, prints neither, and keeps them later', async () => {
  const values = new Set<string>()
  for (const cluster of [new Cluster(), new Cluster()]) {
    const { isDone, output } = await cluster.generate()
    assert.ok(isDone, output)
    const { keys = '' } = cluster.secrets.get('jackdaw-members')?.stringData ?? {}
    const { password = '' } = cluster.secrets.get('jackdaw-auth')?.stringData ?? {}
    assert.is(SecretKeys.parseFile(keys).bytes()[0]?.length, 32)
    assert.match(password, /^[0-9a-f]{32}$/)
    assert.is(output, 'created the secret jackdaw-members\ncreated the secret jackdaw-auth\n')
    for (const { metadata } of cluster.secrets.values()) assert.equal(metadata.labels, { owner: 'shop' })
    values.add(keys).add(password)
    cluster.mounted = 'jackdaw-auth'
    const again = await cluster.generate()
    assert.equal(again, { isDone: true, output: 'the secret jackdaw-members exists\nthe secret jackdaw-auth exists\n' })
  }
  assert.is(values.size, 4)
})

test('a deleted password is not generated again while a pod uses it', async () => {
  const cluster = new Cluster()
  cluster.mounted = 'jackdaw-auth'
  const { isDone, output } = await cluster.generate()
  assert.match(output, /jackdaw-auth is gone.*of jackdaw-0/)
  assert.equal([isDone, ...cluster.secrets.keys()], [false, 'jackdaw-members'])
})

test('a refusal by the API server is an error, and leads to no password', async () => {
  for (const forbidden of ['pods', 'secrets']) {
    const cluster = Object.assign(new Cluster(), { forbidden })
    const { isDone, output } = await cluster.generate()
    assert.match(output, /cannot .*: forbidden/)
    assert.equal([isDone, cluster.secrets.has('jackdaw-auth')], [false, false])
  }
})

test('Kubernetes finds no variable to replace in the script', () => {
  assert.not.match(SCRIPT, /\$[($]/)
})

test.run()
