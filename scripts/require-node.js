/**
 * Ends an npm script with advice if it runs on the Node.js of the machine instead of that of the
 * project. This file is JavaScript, because an old Node.js must be able to read it.
 */
const NEEDED = 26

if (Number.parseInt(process.versions.node, 10) < NEEDED) {
  console.error(
    `Jackdaw needs Node.js ${NEEDED}, but found ${process.versions.node}.\n` +
      '`npm ci` installs it for this project, unless install scripts are disabled. In that case, run:\n\n' +
      '    npm ci --ignore-scripts=false\n',
  )
  process.exit(1)
}
