/** The HTTP server behind a real Varnish with its default configuration. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { httpServer } from '../protocols/http/harness.ts'
import { freePorts } from '../support/free-ports.ts'
import { call } from '../support/http-client.ts'
import { localCache } from '../support/local-cache.ts'
import { missing, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(missing('varnishd'), suite('integration: Varnish'))

const READS = ['/get/k', '/v1/k', '/keys/k', '/search?prefix=k', '/']

function readAll(port: number): Promise<string[]> {
  return Promise.all(READS.map((path) => call(port, path).then(({ status, text }) => `${path} ${status} ${text}`)))
}

test('reads through Varnish show each write and deletion at once', async () => {
  const server = httpServer({ cache: localCache().cache })
  const direct = await server.listen('127.0.0.1', 0)
  const [proxy] = (await freePorts(1)) as [number]
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-varnish-'))
  const flags = ['-F', '-j', 'none', '-n', folder, '-a', `127.0.0.1:${proxy}`, '-b', `127.0.0.1:${direct}`]
  const varnish = spawn('varnishd', flags, { stdio: 'inherit' })
  const exit = once(varnish, 'exit')
  try {
    await until(async () => (await call(proxy, '/live')).status === 200, 'Varnish to start')
    assert.equal(await readAll(proxy), await readAll(direct))
    for (const [path, body] of [
      ['/set', '{"k":1}'],
      ['/set', '{"k":2}'],
      ['/delete', '["k"]'],
    ] as const) {
      assert.is((await call(proxy, path, { body })).status, 200)
      assert.equal(await readAll(proxy), await readAll(direct))
    }
  } finally {
    varnish.kill()
    await exit
    await server.close(0)
    rmSync(folder, { recursive: true })
  }
})

test.run()
