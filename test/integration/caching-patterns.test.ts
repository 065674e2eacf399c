/**
 * Runs all programs of `examples/patterns`, which docs/guides/caching-patterns.md shows. Each
 * prints what the comments at the ends of its lines say. `npm run test:libraries` repeats this with
 * real members and redis-py: `caching-patterns.test.ts URL REDIS_PORT PYTHON`.
 */
import { execFile, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { extname } from 'node:path'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { httpServer } from '../protocols/http/harness.ts'
import { localCache } from '../support/local-cache.ts'
import { respClient } from '../support/resp-server.ts'
import { skipIf } from '../support/skip.ts'
import { PATIENCE_MS } from '../support/until.ts'

const test = suite('integration: caching patterns')

const FOLDER = new URL('../../examples/patterns/', import.meta.url)
const CLIENT = new URL('../../packages/client/src/index.ts', import.meta.url)

const { cache } = localCache()
const [http, resp] = [httpServer({ cache }), respClient({ cache })]
const [httpPort, localPort] = [await http.listen('127.0.0.1', 0), await resp.listen('127.0.0.1', 0)]
const [url = `http://127.0.0.1:${httpPort}`, respPort = localPort, python = 'python3'] = process.argv.slice(2)

/** `probe` is a program that fails if something is not installed. */
const LANGUAGES = [
  { extension: '.mjs', tool: process.execPath, flags: ['--input-type=module', '-e'], probe: '0' },
  { extension: '.py', tool: python, flags: ['-c'], probe: 'import redis' },
  { extension: '.sh', tool: 'sh', flags: ['-ec'], probe: 'curl --version' },
]

test.after(async () => {
  await Promise.all([http.close(0), resp.close(0)])
})

for (const { extension, tool, flags, probe } of LANGUAGES) {
  const reason = spawnSync(tool, [...flags, probe]).status === 0 ? null : `"${probe}" fails in ${tool}`
  for (const file of readdirSync(FOLDER).filter((name) => extname(name) === extension)) {
    skipIf(reason, test)(`${file} prints what its comments say`, async () => {
      await fetch(`${url}/flush`, { method: 'POST' })
      const source = readFileSync(new URL(file, FOLDER), 'utf8')
      const program = source
        .replaceAll('6379', String(respPort))
        .replaceAll('localhost:8080', new URL(url).host)
        .replace('jackdaw-client', CLIENT.href)
        .replaceAll('addresses:', 'connectTimeoutMs: 30_000, requestTimeoutMs: 30_000, addresses:')
      const { stdout } = await promisify(execFile)(tool, [...flags, program], { timeout: PATIENCE_MS })
      const promised = [...source.matchAll(/\S +(?:#|\/\/) (.*)$/gm)].map(([, text]) => `${text}\n`).join('')
      assert.is(stdout, promised)
    })
  }
}

test.run()
