/** With `persistSync: always`, the writes of a pipeline share syncs, which precede the replies. */
import { Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { localCache } from '../../support/local-cache.ts'
import { encodeCommand, RawClient } from '../../support/raw-resp.ts'
import { respClient } from '../../support/resp-server.ts'

const test = suite('resp: syncs of the disk')

test('commits are deferred while a pipeline writes, but never while replies are sent', async () => {
  const { cache, store } = localCache()
  let isDeferred = false
  const snapshots = {
    beginSnapshot: () => true,
    stats: () => ({ snapshotMs: 0, hasFailed: false }),
    deferCommits: () => {
      isDeferred = true
    },
    commitDeferred: () => {
      isDeferred = false
    },
  }
  const resp = respClient({ cache, snapshots })
  const client = await RawClient.connect({ host: '127.0.0.1', port: await resp.listen('127.0.0.1', 0) })
  await client.ask('SET', 'large', 'x'.repeat(1_000_000))
  const seen = new Set<string>()
  const noted = <F extends (...args: never[]) => unknown>(what: string, method: F): F =>
    new Proxy(method, {
      apply(target, self, args) {
        seen.add(`${what} ${isDeferred ? 'deferred' : 'at once'}`)
        return Reflect.apply(target, self, args)
      },
    })
  const { write } = Socket.prototype
  store.apply = noted('change', store.apply)
  Socket.prototype.write = noted('reply', write)
  // The large value fills the reply buffer, which is sent before the pipeline has ended.
  await client.exchange([Buffer.concat([encodeCommand(['SET', 'a', '1']), encodeCommand(['GET', 'large'])])], 2)
  Socket.prototype.write = write
  client.close()
  await resp.close(0)
  assert.equal([...seen].sort(), ['change deferred', 'reply at once'])
})

test.run()
