/**
 * `npm run tarball [-- FOLDER]`: writes the npm package as `jackdaw-VERSION.tgz`. The bundle
 * contains all dependencies, so the tarball gets a manifest without them. With the project's own
 * manifest, an installation would download them a second time.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import packageJson from '../package.json' with { type: 'json' }

const root = join(import.meta.dirname, '..')
const destination = resolve(process.env['INIT_CWD'] ?? '', process.argv[2] ?? root)

using folder = mkdtempDisposableSync(join(tmpdir(), 'jackdaw-tarball-'))
for (const path of [...packageJson.files, 'LICENSE', 'README.md'])
  cpSync(join(root, path), join(folder.path, path), { recursive: true })
const { name, version, description, license, type, engines, bin } = packageJson
const manifest = { name, version, description, license, type, engines, bin }
writeFileSync(join(folder.path, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`)
execFileSync('npm', ['pack', '--loglevel=error', `--pack-destination=${destination}`], {
  cwd: folder.path,
  stdio: 'inherit',
})
