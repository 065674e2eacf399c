/**
 * `npm run bundle`: bundles the server as `dist/main.js` and the command line as
 * `dist/jackdaw-cli.js`, and copies the files that the server reads at the start (see
 * src/lib/asset-path.ts). So the image and the npm package need no `node_modules`. The bundles are
 * not minified, so that stack traces are readable without a source map, which would need memory.
 */
import { chmodSync, cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'esbuild'
import { copyLicenses } from './licenses.ts'

const root = fileURLToPath(new URL('..', import.meta.url))
/** Tests name another folder for `dist`. */
const dist = `${process.argv[2] ?? root}/dist`

/**
 * CommonJS packages call `require` for Node's own modules and use `__dirname`, which ES modules do
 * not have. `__dirname` is set to a folder two levels below the bundle, because @grpc/reflection
 * reads `../../proto/grpc`.
 */
const REQUIRE = `import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);`
const PACKAGE_FOLDER = `const packageFolder = import.meta.dirname + '/package/build';`

/** The server reads the bundle with OpenTelemetry only if tracing is on. */
const tracingBeside: Plugin = {
  name: 'tracing-beside',
  setup({ onResolve }) {
    onResolve({ filter: /^\.\.\/observability\/tracing\.ts$/ }, () => ({ path: './tracing.js', external: true }))
  },
}

rmSync(dist, { recursive: true, force: true })
const { warnings, metafile } = await build({
  absWorkingDir: root,
  metafile: true,
  entryPoints: {
    main: `${root}/src/main.ts`,
    tracing: `${root}/src/observability/tracing.ts`,
    'jackdaw-cli': `${root}/src/cli/main.ts`,
  },
  outdir: dist,
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  banner: { js: `${REQUIRE} ${PACKAGE_FOLDER}` },
  define: { __dirname: 'packageFolder' },
  plugins: [tracingBeside],
  logLevel: 'warning',
})
// V8 keeps the source in memory, with two bytes for each character if a single one is not ASCII.
// esbuild escapes such characters only outside comments and regular expressions.
const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
writeFileSync(`${dist}/main.js`, readFileSync(`${dist}/main.js`, 'utf8').replace(/[\u0080-\uffff]/g, escaped))
chmodSync(`${dist}/jackdaw-cli.js`, 0o755)
cpSync(`${root}/proto`, `${dist}/proto`, { recursive: true })
cpSync(`${root}/node_modules/@grpc/reflection/build/proto/grpc`, `${dist}/proto/grpc`, { recursive: true })
for (const name of ['lua.wasm', 'NOTICE']) cpSync(`${root}/src/scripting/lua/${name}`, `${dist}/lua/${name}`)
const swaggerUi = `${root}/node_modules/@fastify/swagger-ui/static`
for (const name of ['swagger-ui-bundle.js', 'swagger-ui.css', 'favicon-32x32.png'])
  cpSync(`${swaggerUi}/${name}`, `${dist}/swagger-ui/${name}`)
cpSync(`${root}/packages/console/dist`, `${dist}/console`, { recursive: true })

const { dependencies } = JSON.parse(readFileSync(`${root}/packages/console/package.json`, 'utf8'))
const bundled = [
  ...Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs)),
  ...[...Object.keys(dependencies), '@fastify/swagger-ui'].map((name) => `node_modules/${name}/package.json`),
]
copyLicenses(root, bundled, `${dist}/licenses`)
for (const name of ['LICENSE', 'package.json']) cpSync(`${root}/${name}`, `${dist}/licenses/jackdaw/${name}`)
// @fastify/swagger-ui has the files of swagger-ui-dist without their notices.
const swaggerNotices = `${root}/scripts/licenses/swagger-ui-dist`
cpSync(swaggerNotices, `${dist}/licenses/node_modules/swagger-ui-dist`, { recursive: true })
cpSync(`${swaggerNotices}/swagger-ui-bundle.js.LICENSE.txt`, `${dist}/swagger-ui/swagger-ui-bundle.js.LICENSE.txt`)
if (warnings.length > 0) process.exitCode = 1
