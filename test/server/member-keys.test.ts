/** Member keys from the options or a file that appears later. The clock is virtual. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readOptions } from '../../src/config/options.ts'
import { SILENT } from '../../src/lib/logger.ts'
import { SecretKeys } from '../../src/lib/secret-keys.ts'
import { KeyRing } from '../../src/membership/index.ts'
import { firstKeyFile, hostForMembers, MemberKeys, type MemberVerify } from '../../src/server/member-keys.ts'
import { FakeClock } from '../support/fake-clock.ts'
import { until } from '../support/until.ts'

const test = suite('member keys')

const KEY = Buffer.alloc(32, 1).toString('base64')

const PLAIN = { memberCertificates: null, clusterId: 'flock' }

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

test('a member that starts with the first key accepts members without it only until the time in the file', async () => {
  const strictAfter = async (keylessAgoMs: number | null, ...stepsMs: number[]): Promise<boolean[]> => {
    const clock = new FakeClock()
    const file = firstKeyFile(Buffer.alloc(32, 1), keylessAgoMs === null ? null : clock.wallMs() - keylessAgoMs)
    const options = { memberKeys: null, memberKeysFile: '/not/mounted', memberVerify: 'on', ...PLAIN } as const
    const keys = await MemberKeys.open(options, clock, SILENT, file)
    assert.ok(keys.gossip.hasKeys)
    return stepsMs.map((ms) => {
      clock.advance(ms)
      return strictness(keys).every(Boolean)
    })
  }
  assert.equal(await strictAfter(null, 0), [true], 'a new cluster')
  assert.equal(await strictAfter(100_000, 0, 199_000, 1_000), [false, false, true])
  assert.equal(await strictAfter(300_000, 0), [true], 'a later start')
  assert.equal(await strictAfter(-86_400_000, 299_000, 1_000), [false, true], 'a wrong clock')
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
