/**
 * `npm run proto`: generates `src/generated/peer.ts` from `peer.proto`, with buf and ts-proto. With
 * `--check`, it writes nothing and fails if that file is outdated.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const SCHEMA = 'jackdaw/peer/v1/peer'
const TARGET = 'src/generated/peer.ts'
const OPTIONS = [
  // Plain types: Buffers, numbers, and objects in place of enums, which Node.js cannot run.
  'env=node',
  'forceLong=number',
  'enumsAsLiterals=true',
  'removeEnumPrefix=true',
  'unrecognizedEnum=false',
  'useReadonlyTypes=true',
  // Only `encode` and `decode`.
  'outputJsonMethods=false',
  'outputPartialMethods=false',
  'outputServices=none',
  'annotateFilesWithVersion=false',
]

using folder = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-proto-'))
const template = { version: 'v2', plugins: [{ local: 'protoc-gen-ts_proto', out: folder.path, opt: OPTIONS }] }
execFileSync('buf', ['generate', '--template', JSON.stringify(template), '--path', `proto/${SCHEMA}.proto`])
const code = readFileSync(join(folder.path, `${SCHEMA}.ts`), 'utf8')

if (!process.argv.includes('--check')) writeFileSync(TARGET, code)
else if (code !== readFileSync(TARGET, 'utf8')) {
  console.error(`${TARGET} is outdated: run \`npm run proto\``)
  process.exitCode = 1
}
