/** A member with an ACL file, and clients of all protocols with right, wrong and no credentials. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { status } from '@grpc/grpc-js'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Failure, GrpcClient } from '../protocols/grpc/grpc-client.ts'
import { LineClient } from '../protocols/text/line-client.ts'
import { type Process, Processes } from '../support/processes.ts'
import { until } from '../support/until.ts'
import { jackdaw } from './cli/command-line.ts'

const test = suite('integration: logins')

async function httpStatus({ url }: Process, login: string | null): Promise<number> {
  const headers: Record<string, string> =
    login === null ? {} : { authorization: `Basic ${Buffer.from(login).toString('base64')}` }
  const response = await fetch(`${url}/get/session:1`, { headers })
  await response.text()
  return response.status
}

test('all protocols have the users of the ACL file, and follow its changes', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'jackdaw-logins-'))
  const file = join(folder, 'users.acl')
  await writeFile(file, 'user default off\nuser web on >a-password ~session:* +@read +@write -@dangerous\n')
  const processes = new Processes(['m1'], { 'acl-file': file })
  try {
    await processes.startAll()
    const member = processes.members.get('m1') as Process
    const cli = (password: string | null, words: string): Promise<{ code: number | null }> =>
      jackdaw(words.split(' '), {
        addresses: `127.0.0.1:${member.respPort}`,
        env: password === null ? {} : { JACKDAW_USER: 'web', JACKDAW_PASSWORD: password },
      })
    assert.is((await cli('a-password', 'set session:1 v')).code, 0)
    assert.is((await cli('a-password', 'set other v')).code, 5)
    assert.is((await cli('wrong', 'get session:1')).code, 5)
    assert.is((await cli(null, 'get session:1')).code, 5)

    assert.equal(
      [
        await httpStatus(member, 'web:a-password'),
        await httpStatus(member, 'web:wrong'),
        await httpStatus(member, null),
      ],
      [200, 401, 401],
    )

    const grpc = new GrpcClient(member.grpcPort, 'jackdaw.cache.v1.Cache', 'cache.proto')
    const get = (): Promise<{ value: Buffer } & Failure> => grpc.call('Get', { key: Buffer.from('session:1') })
    assert.is((await get()).code, status.UNAUTHENTICATED)
    grpc.metadata.set('authorization', 'Bearer a-password')
    assert.is(String((await get()).value), 'v')
    grpc.close()

    const text = new LineClient(member.textPort)
    text.send('GET session:1\nAUTH web a-password\nGET session:1\n')
    assert.equal(await text.lines(3), ['ERROR: A login is required', 'OK', 'v'])

    await writeFile(file, 'user default off\nuser other on >a-password ~* +@all\n')
    await until(async () => (await httpStatus(member, 'web:a-password')) === 401, 'the new users')
    text.send('GET session:1\n')
    assert.equal(await text.lines(1), ['ERROR: A login is required'])
    text.close()
  } finally {
    await processes.close()
    await rm(folder, { recursive: true })
  }
})

test.run()
