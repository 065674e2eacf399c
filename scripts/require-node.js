/**
 * Ends an npm script with advice if it runs on the Node.js of the machine instead of that of the
 * project. This file is JavaScript, because an old Node.js must be able to read it.
 */
import { runsOnSupportedNode, SUPPORTED_NODE } from '../bin/node-version.js'

if (!runsOnSupportedNode()) {
  console.error(
    `Jackdaw needs ${SUPPORTED_NODE}, but found ${process.versions.node}.\n` +
      '`npm ci` installs it for this project, unless install scripts are disabled. In that case, run:\n\n' +
      '    npm ci --ignore-scripts=false\n',
  )
  process.exit(1)
}
