/**
 * `npm run test:k3d`: runs the commands of "On k3d" in the README without any change, from the
 * build of the image to the deletion of the cluster. After a failure, the cluster stays.
 */
import { fileURLToPath } from 'node:url'
import { checkedScript, requireFortioSuccess, sectionBlocks } from '../support/shell-blocks.ts'
import { run } from './command.ts'

const BLOCK_TIMEOUT_MS = 900_000

process.chdir(fileURLToPath(new URL('../../', import.meta.url)))
let output = ''
for (const block of sectionBlocks('README.md', 'On k3d')) {
  console.log(block.commands)
  const printed = await run('bash', ['-c', `exec 2>&1\n${checkedScript(block)}`], { timeoutMs: BLOCK_TIMEOUT_MS })
  console.log(printed)
  output += printed
}
requireFortioSuccess(output)
