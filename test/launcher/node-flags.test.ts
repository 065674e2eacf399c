/** V8 accepts the flags, and the image has the same flags and the same Node.js as the tests. */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { MALLOC_VARIABLES, NODE_FLAGS } from '../../src/launcher/node-flags.ts'

const test = suite('Node.js flags')
const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

test('the entry point of the image has all flags, so that NODE_OPTIONS can be replaced', () => {
  const dockerfile = read('Dockerfile').replaceAll(/\\\n */g, '')
  const options = /NODE_OPTIONS="(.*?)"/.exec(dockerfile)?.[1]?.split(' ') ?? []
  const argv = JSON.parse(/^ENTRYPOINT (.*)/m.exec(dockerfile)?.[1] ?? '') as string[]
  const entryFlags = argv.slice(1, -1)
  const fillsCache = `RUN ${['node', ...entryFlags].join(' ')} main.js --version`
  assert.ok(dockerfile.includes(fillsCache), 'the compile cache is filled with other flags')
  for (const flag of [...NODE_FLAGS, ...options]) assert.ok(entryFlags.includes(flag), `the entry point has no ${flag}`)
})

test('V8 accepts the flags, and runs the kind of collection that the server asks for', () => {
  const program = `
    import { constants, PerformanceObserver } from 'node:perf_hooks'
    import { processHeap } from '${new URL('../../src/lib/garbage.ts', import.meta.url)}'
    const entries = []
    new PerformanceObserver((list) => entries.push(...list.getEntries())).observe({ type: 'gc' })
    for (const type of ['minor', 'major']) {
      const fromMs = performance.now()
      processHeap(() => 0).collect(type)
      // Node.js reports a collection two turns of the event loop later.
      for (let turn = 0; turn < 5; turn++) await new Promise(setImmediate)
      const kinds = new Set(entries.filter(({ startTime }) => startTime >= fromMs).map(({ detail }) => detail.kind))
      console.log(type, kinds.size > 0, kinds.has(constants.NODE_PERFORMANCE_GC_MAJOR))
    }`
  const output = execFileSync(process.execPath, [...NODE_FLAGS, '--input-type=module', '--eval', program])
  assert.is(String(output), 'minor true false\nmajor true true\n')
})

test('a full collection has freed the unused buffers when it returns, also without the flags', () => {
  const program = `
    import { processHeap } from '${new URL('../../src/lib/garbage.ts', import.meta.url)}'
    const heap = processHeap(() => 0)
    const fill = () => void Array.from({ length: 4 }, () => Buffer.alloc(2 ** 24, 1))
    let mostBytes = 0
    for (let round = 0; round < 10; round++) {
      fill()
      heap.collect('major')
      mostBytes = Math.max(mostBytes, process.memoryUsage().arrayBuffers)
    }
    console.log(Math.floor(mostBytes / 2 ** 24))`
  for (const flags of [NODE_FLAGS, []])
    assert.is(String(execFileSync(process.execPath, [...flags, '--input-type=module', '--eval', program])), '0\n')
})

test('every stage of the image has the version of Node.js that the tests run on', () => {
  const { devDependencies } = JSON.parse(read('package.json')) as { devDependencies: Record<string, string> }
  const images = [...read('Dockerfile').matchAll(/^FROM (?:--\S+ )?(\S+)/gm)].map(([, image]) => image)
  assert.equal([...new Set(images)], [`node:${devDependencies['node']}-trixie-slim`])
})

test('the image sets the variables for the allocator', () => {
  for (const variable of MALLOC_VARIABLES) assert.ok(read('Dockerfile').includes(variable), variable)
})

test.run()
