/** Writes the fixture of a data directory with a real member, which is killed at the end. */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Arguments } from '../../src/commands/arguments.ts'
import { splitWords } from '../../src/protocols/resp/wire/inline.ts'
import { kill, type LoneMemberSettings, startLoneMember } from '../support/lone-member.ts'
import { setPairs } from '../support/processes.ts'
import { RawClient } from '../support/raw-resp.ts'
import { until } from '../support/until.ts'

/** `settings.main` selects the program of another release. */
export async function writeDirectory(folder: string, settings: LoneMemberSettings = {}): Promise<void> {
  rmSync(folder, { recursive: true, force: true })
  const options = { name: 'fixture', 'data-dir': folder, 'persist-sync': 'always' }
  const member = await startLoneMember({ ...settings, options })
  const has = (file: string): boolean => existsSync(join(folder, file))
  try {
    await until(() => has('snapshot-1'), 'the first snapshot')
    await setPairs(`http://127.0.0.1:${member.ports.http}`, { json: { a: [1, 2] } })
    const client = await RawClient.connect({ host: '127.0.0.1', port: member.ports.resp })
    for (const line of readFileSync(join(import.meta.dirname, 'commands.txt'), 'utf8')
      .trim()
      .split('\n')) {
      const args = new Arguments()
      splitWords(Buffer.from(line), 0, line.length, args)
      const reply = String(await client.ask(...args.words()))
      if (reply.startsWith('-')) throw new Error(`${line}: ${reply}`)
      if (line === 'BGSAVE') await until(() => !has('snapshot-1') && !has('log-1'), 'the second snapshot')
    }
    client.close()
  } finally {
    await kill(member)
  }
  rmSync(join(folder, 'lock'))
}
