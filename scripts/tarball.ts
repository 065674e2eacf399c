/**
 * `npm run tarball [-- FOLDER]`: writes the npm packages `jackdaw-VERSION.tgz` and
 * `jackdaw-client-VERSION.tgz`. The server's bundle contains all dependencies, so its tarball gets
 * a manifest without them. With the project's own manifest, an installation would download them a
 * second time.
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
const { name, version, description, license, type, engines, main, types, bin } = packageJson
// Yarn would keep the package in a zip file, from which the members cannot run.
const manifest = { name, version, description, license, type, engines, main, types, bin, preferUnplugged: true }
writeFileSync(join(folder.path, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`)
for (const cwd of [folder.path, join(root, 'packages/client')])
  execFileSync('npm', ['pack', '--loglevel=error', `--pack-destination=${destination}`], { cwd, stdio: 'inherit' })
