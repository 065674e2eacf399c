/** Users and TLS: switched on, changed and switched off again in a running cluster. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { TestCa } from '../../support/certificates.ts'
import { whileChecking } from '../checking-client.ts'
import { type Release, withRelease } from '../helm.ts'
import { IngressClient, withLogin } from '../ingress-client.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import type { Kube } from '../kube.ts'
import type { Scenario } from '../scenario.ts'
import { sideReads } from '../targets.ts'
import { underLoad } from '../under-load.ts'

const NAMESPACE = 'jackdaw-e2e-security'
const ALL = '~* &* +@all'
const OPEN = `user default on nopass ${ALL}\nuser web on >first ${ALL}\n`
const BOTH_PASSWORDS = `user default off\nuser web on >first >second ${ALL}\n`
const NEW_PASSWORD = `user default off\nuser web on >second ${ALL}\n`
/** A kubelet updates a changed secret in its pods within about 90 s. */
const MOUNTED_WITHIN_MS = 180_000
/** The server reads the file every 2 s. */
const READ_MS = 5_000

export const secured: Scenario = {
  name: 'users and TLS are switched on, a password is changed, and both are switched off again, and no request fails',
  timeoutMs: 1_200_000,
  long: true,
  async run(context) {
    const { settings, note } = context
    await withRelease(context, NAMESPACE, {}, async (release) => {
      const { kube, host } = release
      const options = { maxKeys: 2_000, listed: null, host }
      await writeKeys(release.client)
      await kube.kubectl(['create', 'secret', 'generic', 'logins', `--from-literal=users.acl=${OPEN}`])
      const { cert, key } = new TestCa().issue('jackdaw')
      await kube.kubectl(['create', 'secret', 'tls', 'certificate', `--cert=${cert}`, `--key=${key}`])
      // Clients without a login or TLS are served until all have both.
      const secure = ['auth.usersSecret=logins', 'tls.existingSecret=certificate', 'tls.mode=allow']
      await whileChecking(settings.ingressUrl, options, () =>
        underLoad(context, sideReads('GET, users and TLS on', host), () => release.upgrade(secure)),
      )
      await requireTls(kube, readFileSync(cert, 'utf8'))
      await requireStatus(release, 'web:wrong', 401)

      const checked = await whileChecking(withLogin(settings.ingressUrl, 'web:first'), options, () =>
        putUsers(kube, BOTH_PASSWORDS),
      )
      note('checked while anonymous clients were locked out', `${checked.writes} writes and ${checked.reads} reads`)
      await requireStatus(release, '', 401)
      await whileChecking(withLogin(settings.ingressUrl, 'web:second'), options, () => putUsers(kube, NEW_PASSWORD))
      await requireStatus(release, 'web:first', 401)

      await putUsers(kube, OPEN)
      await whileChecking(settings.ingressUrl, options, () =>
        underLoad(context, sideReads('GET, users and TLS off', host), () =>
          release.upgrade(['auth.usersSecret=', 'tls.existingSecret=']),
        ),
      )
      note(
        'keys checked after users and TLS were switched off',
        await requireKeys(release.client, 'after users and TLS were switched off'),
      )
    })

    async function requireStatus({ host }: Release, login: string, expected: number): Promise<void> {
      const client = new IngressClient(
        login === '' ? settings.ingressUrl : withLogin(settings.ingressUrl, login),
        1,
        undefined,
        host,
      )
      const { status, body } = await client.getKey('k')
      client.close()
      if (status !== expected)
        throw new Error(`a request with the login "${login}" returned ${status} ${body} instead of ${expected}`)
    }
  },
}

/** Changes the users and waits until all pods use them. */
async function putUsers(kube: Kube, users: string): Promise<void> {
  await kube.kubectl(['patch', 'secret', 'logins', '--patch', JSON.stringify({ stringData: { 'users.acl': users } })])
  const giveUpAt = performance.now() + MOUNTED_WITHIN_MS
  for (const pod of await kube.pods()) {
    while ((await kube.kubectl(['exec', pod, '--', 'cat', '/etc/jackdaw/auth/users.acl'])) !== users) {
      if (performance.now() > giveUpAt)
        throw new Error(`${pod} does not have the changed users after ${MOUNTED_WITHIN_MS} ms`)
      await sleep(1_000)
    }
  }
  await sleep(READ_MS)
}

/** A Redis client logs in over TLS. */
async function requireTls(kube: Kube, cert: string): Promise<void> {
  const [pod = ''] = await kube.pods()
  const script = `
    const socket = require('node:tls').connect({ port: 6379, servername: 'jackdaw', ca: ${JSON.stringify(cert)}, allowPartialTrustChain: true })
    socket.write('AUTH web first\\r\\nQUIT\\r\\n')
    socket.on('data', (reply) => process.stdout.write(reply))
    socket.on('error', (error) => process.stdout.write(error.message))`
  const replies = await kube.evaluate(pod, script)
  if (!replies.startsWith('+OK\r\n')) throw new Error(`AUTH over TLS returned ${replies}`)
}
