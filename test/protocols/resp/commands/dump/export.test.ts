import { suite } from 'uvu'
import { accessWith } from '../../../../support/access.ts'
import { serversOf } from '../../harness.ts'

const test = suite('resp: EXPORT')
const start = serversOf(test)

const NO_KEY = '-NOPERM this user has no permissions to access one of the keys used as arguments\r\n'

test('a page has database, key, kind, value and TTL of each entry', async () => {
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

test.run()
