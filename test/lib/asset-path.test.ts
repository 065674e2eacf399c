import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { assetPath } from '../../src/lib/asset-path.ts'

const test = suite('asset path')
let root = ''

test.before.each(() => {
  root = mkdtempSync(join(tmpdir(), 'jackdaw-asset-'))
  mkdirSync(join(root, 'src/lib/proto'), { recursive: true })
  mkdirSync(join(root, 'proto'))
})

test.after.each(() => {
  rmSync(root, { recursive: true })
})

const runningFile = () => pathToFileURL(join(root, 'src/lib/asset-path.ts')).href

test('a source file finds an asset in the root of the project', () => {
  writeFileSync(join(root, 'proto/a.proto'), '')
  assert.is(assetPath('proto/a.proto', runningFile()), join(root, 'proto/a.proto'))
})

test('a bundle finds an asset in its own folder first', () => {
  writeFileSync(join(root, 'proto/a.proto'), '')
  writeFileSync(join(root, 'src/lib/proto/a.proto'), '')
  assert.is(assetPath('proto/a.proto', runningFile()), join(root, 'src/lib/proto/a.proto'))
})

test('a missing asset is an error with its name', () => {
  assert.throws(() => assetPath('proto/a.proto', runningFile()), /proto\/a\.proto is missing next to/)
})

test('the peer protocol is found', () => {
  assert.match(assetPath('proto/jackdaw/peer/v1/peer.proto'), /proto\/jackdaw\/peer\/v1\/peer\.proto$/)
})

test.run()
