/**
 * Runs the commands that the first pages give for one machine. They use the default ports, so each
 * page gets a network namespace.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Network, whyNoNetwork } from '../support/namespaces.ts'
import { checkedScript, shellBlocks } from '../support/shell-blocks.ts'
import { findProgram, missing, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(whyNoNetwork() ?? missing('curl', 'redis-cli', 'script', 'zsh'), suite('integration: first steps'))

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
/** A block with such a command starts the server for the blocks after it. */
const SERVER = /npm start|npm run cluster/

for (const [page, shell] of [
  ['README.md', 'bash'],
  ['README.md', 'zsh'],
  ['docs/start/local.md', 'bash'],
] as const) {
  test(`in ${shell}, the commands of ${page} print what the page says`, async () => {
    const blocks = shellBlocks(page, 'machine')
    assert.ok(blocks.some(({ output }) => output !== ''))
    const network = new Network(1)
    const cwd = checkout()
    const [ip = '', ...bash] = [...network.on(0), 'bash', '-c']
    let stop = async (): Promise<void> => {}
    let said = ''
    try {
      for (const block of blocks) {
        const server = SERVER.exec(block.commands)?.[0]
        const commands = block.commands.replace(/\bPID$/m, /jackdaw-1 (\d+)/.exec(said)?.[1] ?? 'PID')
        const script = checkedScript({ ...block, commands }, findProgram(shell) as string)
        if (server === undefined) await promisify(execFile)(ip, [...bash, script], { cwd })
        else {
          await stop()
          const child = spawn(ip, [...bash, server], { cwd, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
          const closed = once(child, 'close')
          stop = async () => {
            if (child.exitCode === null) process.kill(-(child.pid as number), 'SIGINT')
            await closed
          }
          said = ''
          for (const output of [child.stdout, child.stderr]) output.on('data', (chunk) => (said += chunk))
          await until(() => /\bready\b/.test(said), `${server} to be ready`)
        }
      }
    } finally {
      await stop()
      network.close()
      rmSync(cwd, { recursive: true })
    }
  })
}

/** Returns a folder like a checkout after `npm ci`, so that the data of the members stays apart. */
function checkout(): string {
  const folder = mkdtempSync(join(tmpdir(), 'jackdaw-first-steps-'))
  for (const name of ['package.json', 'bin', 'node_modules', 'scripts']) symlinkSync(ROOT + name, join(folder, name))
  return folder
}

test.run()
