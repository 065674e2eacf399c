/** Tags with all protocols, the client and the command line. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { JackdawClient } from '../../packages/client/src/index.ts'
import { httpServer } from '../protocols/http/harness.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { jackdaw } from './cli/command-line.ts'

const test = suite('integration: tags')

interface Scene {
  readonly client: JackdawClient
  /** Returns the exit code and the output. */
  readonly cli: (...args: string[]) => Promise<string>
  /** Returns the status and the body. */
  readonly post: (path: string, body?: string, tags?: string) => Promise<string>
  readonly keys: () => Promise<string[]>
}

async function scene(run: (scene: Scene) => Promise<void>): Promise<void> {
  const { cache } = localCache()
  const [http, resp] = [httpServer({ cache }), respClient({ cache })]
  const url = `http://127.0.0.1:${await http.listen('127.0.0.1', 0)}`
  const addresses = `127.0.0.1:${await resp.listen('127.0.0.1', 0)}`
  const client = new JackdawClient({ addresses: [addresses], connectTimeoutMs: 60_000, requestTimeoutMs: 60_000 })
  try {
    await run({
      client,
      cli: (...args) => jackdaw(args, { addresses }).then(({ code, stdout }) => `${code} ${stdout}`.trim()),
      post: async (path, body = '', tags) => {
        const headers = {
          'content-type': 'application/json',
          ...(tags && { 'cache-tag': Buffer.from(tags).toString('latin1') }),
        }
        const response = await fetch(url + path, { method: 'POST', headers, body })
        return `${response.status} ${await response.text()}`.trim()
      },
      keys: () => Array.fromAsync(client.search()),
    })
  } finally {
    client.destroy()
    await http.close(0)
    await resp.close(0)
  }
}

test('HTTP takes tags from Cache-Tag, and invalidates them', () =>
  scene(async ({ post, keys }) => {
    await post('/set', '{"a":1,"b":2}', 'x,, voilà ')
    await post('/v1/c', '3', 'y')
    await post('/keys', '{"key":"d","value":4}', 'y, z')
    await post('/v1/e', '5')
    assert.is(await post('/invalidate?tags=voilà,y&dryrun=true'), '200 {"keys":4}')
    assert.is(await post('/invalidate?tags=voilà,z'), '204')
    assert.match(await post('/v1/f', '6', 'x'.repeat(256)), /^400 .*tag_invalid/)
    assert.match(await post('/invalidate?tags='), /^400 .*tag_invalid/)
    assert.match(await post('/invalidate?tags=y&prefix=e'), /^400 .*query_invalid/)
    assert.equal(await keys(), ['c', 'e'])
  }))

test('each write of the client takes tags', () =>
  scene(async ({ client, keys }) => {
    const options = { tags: ['t'] }
    await client.set('a', '1', options)
    await client.setJson('b', 1, options)
    await client.setMany([['c', '1']], options)
    await client.updateJson('d', () => 1, options)
    await client.getOrSet('e', () => '1', options)
    await client.set('other', '1', { tags: [] })
    await client.invalidateTags(['t'])
    assert.equal(await keys(), ['other'])
    await client.invalidatePrefix('o')
    assert.equal(await keys(), [])
    assert.instance(await client.invalidateTags('t' as never).catch((error: unknown) => error), TypeError)
  }))

test('a load is not stored if the client invalidates one of its tags meanwhile', () =>
  scene(async ({ client, keys }) => {
    const load = (): Promise<string> => client.invalidateTags(['a']).then(() => 'v')
    for (const key of ['a', 'b']) await client.getOrSet(key, load, { tags: [key] })
    assert.equal(await keys(), ['b'])
  }))

test('under a lease, the same holds for an invalidation by any client', () =>
  scene(async ({ client, post, keys }) => {
    for (const key of ['a', 'b'])
      await client.getOrSet(key, () => post('/invalidate?tags=a'), { tags: [key], leaseMs: 300_000 })
    assert.equal(await keys(), ['b'])
  }))

test('the command line sets and invalidates tags, and a backup keeps them', () =>
  scene(async ({ client, cli, keys }) => {
    const folder = await mkdtemp(join(tmpdir(), 'jackdaw-tags-'))
    try {
      await cli('set', 'a', '1', '--tags', 'x', 'y')
      await client.setJson('b', 1, { tags: [Buffer.of(0xff)] })
      await cli('export', join(folder, 'dump'))
      await client.flush()
      await cli('import', join(folder, 'dump'))
      assert.is(await cli('invalidate', '--tags', 'y', '--dry-run'), '0 1')
      assert.is(await cli('invalidate', 'b', '--tags', 'y'), '2')
      assert.is(await cli('invalidate', '--tags', 'y'), '0')
      assert.equal(await keys(), ['b'])
      await client.invalidateTags([Buffer.of(0xff)])
      assert.equal(await keys(), [])
    } finally {
      await rm(folder, { recursive: true })
    }
  }))

test('a search continues after a key, also if this key was invalidated', () =>
  scene(async ({ client }) => {
    for (const key of ['a', 'b?ü', 'c', 'd', 'e']) await client.set(key, '1', { tags: [key] })
    const page = () => Array.fromAsync(client.search({ after: 'b?ü', limit: 2, pageSize: 1 }))
    assert.equal(await page(), ['c', 'd'])
    await client.invalidateTags(['b?ü'])
    assert.equal(await page(), ['c', 'd'])
  }))

test('updateJson and KEEPTAGS keep the tags, unless others are given', () =>
  scene(async ({ client, keys }) => {
    for (const key of ['kept', 'plain', 'removed', 'replaced']) await client.setJson(key, 1, { tags: ['t'] })
    await client.updateJson('kept', () => 'a longer value')
    await client.command(['SET', 'plain', '2', 'KEEPTAGS'])
    await client.updateJson('new', () => 2)
    await client.updateJson('removed', () => 2, { tags: [] })
    await client.updateJson('replaced', () => 2, { tags: ['u'] })
    await client.invalidateTags(['t'])
    assert.equal(await keys(), ['new', 'removed', 'replaced'])
    for (const words of ['SET k v KEEPTAGS TAGS 1 t', 'SET k v TAGS 1 t KEEPTAGS'])
      assert.match(String(await client.pipeline([words.split(' ')])), 'syntax error')
  }))

test.run()
