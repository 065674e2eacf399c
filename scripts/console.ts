/**
 * `npm run build:console`: bundles the web console from `src/console` to `src/console/dist`, which
 * the server reads. The files are in the repository, so that the server runs without a build step.
 * `--check` writes nothing, and fails if they are outdated.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const folder = fileURLToPath(new URL('../src/console', import.meta.url))
const check = process.argv[2] === '--check'

const { outputFiles } = await build({
  entryPoints: [
    { in: `${folder}/main.tsx`, out: 'console' },
    { in: `${folder}/console.css`, out: 'console' },
    { in: `${folder}/icon.svg`, out: 'icon' },
  ],
  outdir: `${folder}/dist`,
  bundle: true,
  minify: true,
  format: 'esm',
  target: ['chrome123', 'firefox120', 'safari17.5'],
  jsx: 'automatic',
  jsxImportSource: 'preact',
  loader: { '.svg': 'copy' },
  legalComments: 'inline',
  write: false,
})
mkdirSync(`${folder}/dist`, { recursive: true })
for (const { path, contents } of outputFiles) {
  if (existsSync(path) && readFileSync(path).equals(contents)) continue
  if (check) {
    console.error(`src/console/dist/${basename(path)} is outdated: npm run build:console`)
    process.exitCode = 1
  } else writeFileSync(path, contents)
}
