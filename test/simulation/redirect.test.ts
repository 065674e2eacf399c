/** CLIENT TRACKING with REDIRECT to a connection at another member. */
import '../support/few-slots.ts'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type AccessControl, parseUsers } from '../../src/access/index.ts'
import { CacheError } from '../../src/model/errors.ts'
import { accessWith, INDEX } from '../support/access.ts'
import { type Say, SimulatedResp } from '../support/simulated-resp.ts'

const test = suite('simulation: REDIRECT across members')

const [HERE, THERE] = ['jackdaw-0', 'jackdaw-1']
const ALL = '__redis__:invalidate $-1'
const DEFAULT = 'user default on nopass ~* &* +@all'

let access: AccessControl
let scene: SimulatedResp
let socket: Socket
/** What the receiver has got, with spaces for line ends. */
let heard = ''
let id = ''
let reader: Say

test.before.each(async () => {
  access = accessWith(`${DEFAULT}\nuser other on nopass ~* &* +@all`)
  scene = new SimulatedResp({ nodes: 3, seed: 1 }, { access })
  await scene.advance(10_000)
  socket = connect(await scene.portOf(THERE), '127.0.0.1').on('error', () => {})
  heard = ''
  socket.on('data', (bytes) => (heard += String(bytes).replaceAll('\r\n', ' ')))
  socket.write('CLIENT ID\r\nSUBSCRIBE __redis__:invalidate\r\n')
  await scene.during(once(socket, 'data'))
  id = /\d+/.exec(heard)?.[0] ?? ''
  reader = await scene.connect(HERE)
  assert.is(await reader(`CLIENT TRACKING ON REDIRECT ${id}`), '+OK')
  await reader('GET a')
  await scene.advance(300)
  heard = ''
})
test.after.each(async () => {
  socket.destroy()
  await scene.close()
})

function cutOff(name: string): void {
  const { network, instances } = scene.run
  const { host } = scene.run.instance(name)
  for (const other of instances.values()) {
    network.cut(host, other.host)
    network.cut(other.host, host)
  }
}

test('the receiver hears of a change, and of nothing else', async () => {
  await scene.advance(6000)
  await (await scene.connect('jackdaw-2'))('MSET a 1 b 2')
  await scene.advance(500)
  await reader('CLIENT TRACKING OFF')
  await scene.advance(6000)
  assert.is(heard, '*3 $7 message $20 __redis__:invalidate *1 $1 a ')
})

test('the receiver must exist and have the same user', async () => {
  assert.match(await reader('CLIENT TRACKING ON REDIRECT 77'), /^-ERR .* does not exist/)
  await reader('AUTH other x')
  assert.match(await reader(`CLIENT TRACKING ON REDIRECT ${id}`), /^-NOPERM/)
  await reader('SET a 1')
  await scene.advance(1000)
  assert.is(heard, `*3 $7 message $20 ${ALL} `)
  assert.match(await reader('CLIENT TRACKINGINFO'), 'broken_redirect')
})

test('a receiver that has logged in as another user drops all values, and gets no name of a key', async () => {
  socket.write('RESET\r\nAUTH other x\r\nSUBSCRIBE __redis__:invalidate\r\n')
  await scene.during(once(socket, 'data'))
  await scene.advance(300)
  heard = ''
  await reader('SET a 1')
  await scene.advance(1000)
  assert.is(heard, `*3 $7 message $20 ${ALL} `)
})

test('the connection of a receiver is closed when its user is removed', async () => {
  socket.write('RESET\r\nAUTH other x\r\nSUBSCRIBE __redis__:invalidate\r\n')
  await scene.during(once(socket, 'data'))
  await reader('AUTH other x')
  assert.is(await reader(`CLIENT TRACKING ON REDIRECT ${id}`), '+OK')
  access.replace(parseUsers(DEFAULT, INDEX))
  await scene.during(once(socket, 'close'))
})

test('the receiver drops all values when the tracked connection closes', async () => {
  await reader('QUIT')
  await scene.advance(500)
  assert.match(heard, ALL)
})

test('the receiver drops all values when the member of the tracked connection is lost', async () => {
  scene.run.kill(HERE, true)
  await scene.advance(2000)
  assert.match(heard, ALL)
})

test('the receiver drops all values after a lost report, also if its member gets a new tracked client', async () => {
  const { cluster } = scene.run.instance(HERE).node.cache
  const { ask } = cluster
  cluster.ask = (_members, _call, _request, done) => {
    cluster.ask = ask
    done(new CacheError('TRY_AGAIN', 'lost'), null)
  }
  await (await scene.connect('jackdaw-2'))('SET a 1')
  await scene.advance(300)
  assert.is(await (await scene.connect(HERE))(`CLIENT TRACKING ON REDIRECT ${id}`), '+OK')
  await scene.advance(2000)
  assert.match(heard, ALL)
})

test('the tracked client learns that its receiver has gone', async () => {
  socket.destroy()
  await scene.advance(1500)
  assert.match(await reader('CLIENT TRACKINGINFO'), 'broken_redirect')
})

test('in a partition, the receiver drops its values until the tracked connection is closed', async () => {
  cutOff(HERE)
  let isOpen = true
  for (let ms = 0; isOpen; ms += 100) {
    assert.ok(ms < 5000, 'the tracked connection is closed')
    heard = ''
    await scene.advance(100)
    isOpen = (await reader('PING').catch(() => null)) !== null
  }
  await scene.advance(1500)
  assert.match(heard, ALL)
})

test.run()
