/** Bundles the web console into the folder `dist`, which the server reads. `npm ci` runs it. */
import { build } from 'esbuild'

await build({
  absWorkingDir: import.meta.dirname,
  entryPoints: [
    { in: 'src/main.tsx', out: 'console' },
    { in: 'src/console.css', out: 'console' },
    { in: 'src/icon.svg', out: 'icon' },
  ],
  outdir: 'dist',
  bundle: true,
  minify: true,
  format: 'esm',
  target: ['chrome123', 'firefox120', 'safari17.5'],
  jsx: 'automatic',
  jsxImportSource: 'preact',
  loader: { '.svg': 'copy' },
  legalComments: 'inline',
})
