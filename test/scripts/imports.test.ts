import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { forbiddenImports } from '../../scripts/imports.ts'

const test = suite('scripts/imports')

test('a folder may import itself, the folders and packages of its row, and the modules of Node', () => {
  const source = [
    "import { a } from './ring.ts'",
    "import type { b } from '../model/slot.ts'",
    "import HashRing from 'hashring'",
    "import { c } from 'node:fs'",
  ].join('\n')
  assert.equal(forbiddenImports('src/placement/view.ts', source), [])
})

test('every form of import is checked', () => {
  for (const source of [
    "import { a } from '../../cache/cache.ts'",
    "import {\n  a,\n} from '../../cache/cache.ts'",
    "export type { A } from '../../cache/cache.ts'",
    "import '../../cache/cache.ts'",
    "const a = await import('../../cache/cache.ts')",
  ]) {
    assert.match(forbiddenImports('src/store/memory/arena.ts', source).join(), 'store may not import cache', source)
  }
})

test('a package outside the row, and a folder without a row, are reported', () => {
  assert.match(forbiddenImports('src/lib/log.ts', "import pino from 'pino'").join(), 'lib may not import npm:pino')
  assert.match(forbiddenImports('src/utils/a.ts', '').join(), 'utils has no row')
})

test('only the server and the Redis layer itself import the Redis layer', () => {
  const check = (path: string, target: string) =>
    forbiddenImports(`src/${path}`, `import type { A } from '${target}'`).join()
  assert.is(check('server/users.ts', '../protocols/resp/index.ts'), '')
  assert.is(check('protocols/http/commands/command-client.ts', '../../../commands/arguments.ts'), '')
  for (const [path, target] of [
    ['protocols/http/routes/route.ts', '../../../commands/command-context.ts'],
    ['protocols/http/routes/route-table.ts', '../commands/command-routes.ts'],
    ['protocols/http/commands.ts', './commands/command-routes.ts'],
    ['protocols/text/text-server.ts', '../resp/index.ts'],
    ['protocols/grpc/method.ts', '../../scripting/index.ts'],
  ] as const)
    assert.match(check(path, target), 'only server may import the Redis layer', path)
})

test.run()
