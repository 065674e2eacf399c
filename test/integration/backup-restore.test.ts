/** Exports and imports keys with the command line, and reads them with all protocols. */
import { mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { httpServer } from '../protocols/http/harness.ts'
import { call } from '../support/http-client.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { jackdaw } from './cli/command-line.ts'

const test = suite('integration: export and import')

test('JSON stays JSON and strings stay strings, without a changed digit', async () => {
  const { cache } = localCache()
  const [http, resp] = [httpServer({ cache }), respClient({ cache })]
  const folder = await mkdtemp(join(tmpdir(), 'jackdaw-transfer-'))
  try {
    const port = await http.listen('127.0.0.1', 0)
    const addresses = `127.0.0.1:${await resp.listen('127.0.0.1', 0)}`
    const body = '{"big":12345678901234567890,"bytes":{"$base64":"/wA="},"list":[1, 2],"s":"12","word":"three"}'
    await call(port, '/set', { body })
    const before = (await call(port, '/')).text
    assert.is(before, body)
    const file = join(folder, 'dump')
    assert.is((await jackdaw(['export', file], { addresses })).stderr, '5 exported\n')
    assert.is((await jackdaw(['flush', '--yes'], { addresses })).code, 0)
    assert.is((await call(port, '/')).text, '{}')
    assert.is((await jackdaw(['import', file], { addresses })).stderr, '5 imported\n')
    assert.is((await call(port, '/')).text, before)
  } finally {
    await http.close(0)
    await resp.close(0)
    await rm(folder, { recursive: true })
  }
})

test('a damaged backup stores nothing from a file, also on stdin, and fails from a pipe', async () => {
  const { cache } = localCache()
  const [http, resp] = [httpServer({ cache }), respClient({ cache })]
  const folder = await mkdtemp(join(tmpdir(), 'jackdaw-transfer-'))
  try {
    const port = await http.listen('127.0.0.1', 0)
    const addresses = `127.0.0.1:${await resp.listen('127.0.0.1', 0)}`
    await call(port, '/set', { body: '{"k":"old"}' })
    const file = join(folder, 'dump')
    await jackdaw(['export', file], { addresses })
    await call(port, '/set', { body: '{"k":"new"}' })
    const intact = await readFile(file, 'utf8')
    const input = intact.replace('old', 'odd')
    await writeFile(file, input)
    await using damaged = await open(file)
    for (const { code, stderr } of [
      await jackdaw(['import', file], { addresses }),
      await jackdaw(['import'], { addresses, stdin: damaged.fd }),
    ]) {
      assert.equal([code, (await call(port, '/')).text], [2, '{"k":"new"}'])
      assert.match(stderr, /the checksum is wrong.*Nothing was stored/)
    }
    const piped = await jackdaw(['import'], { addresses, input })
    assert.is(piped.code, 2)
    assert.match(piped.stderr, /the checksum is wrong.*may be incomplete or wrong/)

    await writeFile(file, `read\n${intact}`)
    await using begun = await open(file)
    await begun.read(Buffer.alloc('read\n'.length))
    assert.is((await jackdaw(['import'], { addresses, stdin: begun.fd })).stderr, '1 imported\n')
    assert.is((await call(port, '/')).text, '{"k":"old"}')
  } finally {
    await http.close(0)
    await resp.close(0)
    await rm(folder, { recursive: true })
  }
})

test.run()
