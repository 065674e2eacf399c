import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient, type Reply } from '../../../../packages/client/src/index.ts'
import { serversOf } from '../../../protocols/resp/harness.ts'
import { accessWith } from '../../../support/access.ts'
import { SteppedClock } from '../../../support/fake-clock.ts'
import { localCache } from '../../../support/local-cache.ts'
import { respClient } from '../../../support/resp-server.ts'

const test = suite('resp: EXPORT')
const start = serversOf(test)

const NO_KEY = '-NOPERM this user has no permissions to access one of the keys used as arguments\r\n'

test('a page has database, key, kind, value and expiry of each entry', async () => {
  const { client } = await start({})
  const one = await client()
  await one.ask('SET a 12', '+OK\r\n')
  await one.ask('SELECT 3\nSETJSON a [1]', '+OK\r\n+OK\r\n')
  await one.ask(
    'EXPORT 0',
    '*2\r\n$1\r\n0\r\n*2\r\n*5\r\n:0\r\n$1\r\na\r\n$6\r\nstring\r\n$2\r\n12\r\n:-1\r\n*5\r\n:3\r\n$1\r\na\r\n$4\r\njson\r\n$3\r\n[1]\r\n:-1\r\n',
  )
  await one.ask('EXPORT x', '-ERR invalid cursor\r\n')
})

test('a user who may not read all keys gets an error instead of a part', async () => {
  const access = accessWith('user default on nopass %R~a* %W~* +@all\nuser reader on >secret %R~* +export')
  const { client } = await start({ access })
  const one = await client()
  await one.ask('EXPORT 0', NO_KEY)
  await one.ask('AUTH reader secret\nEXPORT 0', '+OK\r\n*2\r\n$1\r\n0\r\n*0\r\n')
})

test('a large value comes in short replies, as it was at the first one, until its rest is dropped', async () => {
  const clock = new SteppedClock()
  const server = respClient({ cache: localCache().cache, clock })
  const client = new JackdawClient({ addresses: [`127.0.0.1:${await server.listen('127.0.0.1', 0)}`] })
  const next = async (cursor: string): Promise<[string, Buffer]> => {
    const [after, items] = (await client.command(['EXPORT', cursor])) as [Buffer, Reply[]]
    return [String(after), Buffer.concat(items.map((item) => (Array.isArray(item) ? item[3] : item) as Buffer))]
  }
  try {
    await client.command(['RPUSH', 'list', ...Array.from({ length: 900 }, (_, i) => String(i).repeat(300))])
    const dumped = (await client.command(['DUMP', 'list'])) as Buffer
    const [abandoned] = await next('0')
    const parts: Buffer[] = []
    let cursor = '0'
    do {
      const [after, bytes] = await next(cursor)
      assert.ok(bytes.length < 160 * 1024)
      parts.push(bytes)
      cursor = after
      await client.command(['LPOP', 'list'])
    } while (cursor !== '0')
    assert.ok(Buffer.concat(parts).equals(dumped))
    clock.advance(10_000)
    assert.match(String((await client.pipeline([['EXPORT', abandoned]]))[0]), 'TRYAGAIN the rest of the page is gone')
  } finally {
    client.destroy()
    await server.close(0)
  }
})

test.run()
