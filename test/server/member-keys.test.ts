/** Member keys from the options or a file that appears later. The clock is virtual. */
import { rejects } from 'node:assert/strict'
import { mkdtempDisposableSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readOptions } from '../../src/config/options.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SecretKeys } from '../../src/lib/secret-keys.ts'
import { KeyRing } from '../../src/membership/index.ts'
import { hostForMembers, MemberKeys, type MemberVerify } from '../../src/server/member-keys.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { until } from '../support/until.ts'

const test = suite('member keys')

const KEY = Buffer.alloc(32, 1).toString('base64')

const PLAIN = { memberCertificates: null, clusterId: 'flock', podUid: null }

const strictness = ({ gossip, streams }: MemberKeys): readonly boolean[] => [gossip.verifies, streams.required]

test('memberVerify selects whether gossip and streams require a key', async () => {
  const open = async (memberVerify: MemberVerify, keys: readonly string[] = [KEY]): Promise<readonly boolean[]> => {
    const memberKeys = keys.length === 0 ? null : SecretKeys.parse(keys)
    return strictness(
      await MemberKeys.open({ memberKeys, memberKeysFile: null, memberVerify, ...PLAIN }, new FakeClock(), SILENT),
    )
  }
  assert.equal(await open('off'), [false, false])
  assert.equal(await open('on'), [true, true])
  assert.equal(await open('on', []), [false, false], 'no keys')
})

test('keys that appear while the member runs are used at once, and required five minutes later', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-keys-'))
  const memberKeysFile = join(folder, 'keys')
  const clock = new FakeClock()
  const warnings: string[] = []
  const logger = { ...SILENT, warn: (_fields: object, message: string) => void warnings.push(message) }
  const keys = await MemberKeys.open({ memberKeys: null, memberKeysFile, memberVerify: 'on', ...PLAIN }, clock, logger)
  const check = async (): Promise<void> => {
    const pending = clock.pending
    clock.advance(2_000)
    await until(() => clock.pending >= pending, 'the file to be read')
  }
  assert.match(warnings.join(), /^there is no member key yet/)
  await check()
  assert.is(keys.gossip.hasKeys, false)
  writeFileSync(memberKeysFile, KEY)
  await check()
  assert.equal([keys.gossip.hasKeys, keys.streams.hasKeys, ...strictness(keys)], [true, true, false, false])
  rmSync(memberKeysFile)
  await check()
  clock.advance(290_000)
  assert.equal(strictness(keys), [false, false])
  clock.advance(10_000)
  assert.equal([keys.gossip.hasKeys, ...strictness(keys)], [true, true, true], 'a deleted file removes no key')
  rmSync(folder, { recursive: true })
})

test('a pod does not start without a key, and requires it at once, whatever a comment says', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-keys-'))
  const memberKeysFile = join(folder.path, 'keys')
  const options = { ...PLAIN, memberKeys: null, memberKeysFile, memberVerify: 'on', podUid: 'a1' } as const
  const open = (): Promise<MemberKeys> => MemberKeys.open(options, new FakeClock(), SILENT)
  await rejects(open(), /ENOENT/)
  writeFileSync(memberKeysFile, '')
  await rejects(open(), /there are 0 keys/)
  writeFileSync(memberKeysFile, `${KEY}\n# Members without a key are accepted until 2099-01-01T00:00:00.000Z\n`)
  assert.equal(strictness(await open()), [true, true])
})

test('a member whose key file is replaced accepts the old key for ten minutes', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-keys-'))
  const memberKeysFile = join(folder, 'keys')
  const newKey = Buffer.alloc(32, 2).toString('base64')
  const clock = new FakeClock()
  writeFileSync(memberKeysFile, KEY)
  const keys = await MemberKeys.open({ memberKeys: null, memberKeysFile, memberVerify: 'on', ...PLAIN }, clock, SILENT)
  const ping = Buffer.from('ping')
  const accepts = (key: string): boolean =>
    keys.gossip.accepts('packet', ping, new KeyRing(SecretKeys.parse([key]), true).sign('packet', ping))
  writeFileSync(memberKeysFile, `${newKey}\n`)
  clock.advance(2_000)
  await until(() => accepts(newKey))
  rmSync(folder, { recursive: true })
  clock.advance(599_000)
  assert.ok(accepts(KEY))
  clock.advance(1_000)
  assert.not.ok(accepts(KEY))
})

test('a file in a folder that does not exist is an error', async () => {
  const options = { memberKeys: null, memberKeysFile: '/there/is/none', memberVerify: 'on', ...PLAIN } as const
  const reason = await MemberKeys.open(options, new FakeClock(), SILENT).catch((error: Error) => error.message)
  assert.match(String(reason), /ENOENT/)
})

test('a member with a login or in protected mode, but without member keys, is closed to members of other machines', () => {
  const machine = {
    hostname: 'a',
    addresses: ['10.0.0.7'],
    memoryLimitBytes: null,
    cpuLimit: null,
    openFilesLimit: null,
  }
  const hostOf = (flags: string, hasKeys: boolean = false): string =>
    hostForMembers(readOptions(['--host=*', ...flags.split(' ')], {}, machine), hasKeys)
  assert.is(hostOf('--password=p'), '127.0.0.1')
  assert.is(hostOf('--tls-clients=require --tls-ca-file=a --tls-cert-file=b --tls-key-file=c'), '127.0.0.1')
  assert.throws(() => hostOf('--acl-file=users --seeds=b=b:1'), /JACKDAW_MEMBER_KEYS.*--member-verify=off/)
  assert.is(hostOf('--password=p --seeds=b=b:1', true), '0.0.0.0')
  assert.is(hostOf('--password=p --seeds=b=b:1 --member-verify=off'), '0.0.0.0')
  assert.is(hostOf('--protected-mode=on'), '127.0.0.1')
  assert.throws(() => hostOf('--seeds=b=b:1'), /protected mode.*JACKDAW_MEMBER_KEYS/)
  assert.is(hostOf('--seeds=b=b:1 --protected-mode=off'), '0.0.0.0')
})

test.run()
