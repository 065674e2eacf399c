/**
 * EVAL, EVALSHA, their read-only variants, and SCRIPT. `scripts/script-runner.ts` runs the scripts.
 */

import type { Arguments } from '../../arguments.ts'
import { ReplyError } from '../../reply-error.ts'
import type { ScriptCall, Session } from '../../session/session.ts'
import { integerArgument } from '../arguments/integer-argument.ts'
import { COUNTED_KEYS, containerRow, directRows, helpRow, reads, replyWhen, updates } from '../builders.ts'
import type { Call, CommandRow } from '../command.ts'

const HELP = [
  'EXISTS <sha1> [<sha1> ...]',
  '    Return information about the existence of the scripts in the script cache.',
  'FLUSH [ASYNC|SYNC]',
  '    Flush the Lua scripts cache.',
  'KILL',
  '    Fails: scripts time out automatically.',
  'LOAD <script>',
  '    Load a script into the scripts cache without executing it.',
]

const row = directRows('scripting', () => 'Depends on the script.')

export const SCRIPTING_COMMANDS: readonly CommandRow[] = [
  evalRow('EVAL', false, false, 'Runs a Lua script.', '2.6.0'),
  evalRow('EVALSHA', true, false, 'Runs a Lua script by its SHA-1.', '2.6.0'),
  evalRow('EVAL_RO', false, true, 'Runs a Lua script that cannot write.', '7.0.0'),
  evalRow('EVALSHA_RO', true, true, 'Runs a Lua script that cannot write by its SHA-1.', '7.0.0'),
  containerRow('SCRIPT', 'scripting', '2.6.0', 'Container for script management commands.', [
    row(
      'LOAD',
      3,
      ['noscript', 'stale'],
      'Stores a script on all members and returns its SHA-1.',
      'script',
      '2.6.0',
      load,
    ),
    row('EXISTS', -3, ['noscript'], 'Returns whether each script is stored.', 'sha1 [sha1 ...]', '2.6.0', exists),
    row('FLUSH', -2, ['noscript'], 'Removes all stored scripts.', '[ASYNC | SYNC]', '2.6.0', flush),
    row('KILL', 2, ['noscript', 'allow_busy'], 'Always fails: scripts time out automatically.', '', '2.6.0', () => {
      throw new ReplyError('NOTBUSY No scripts in execution right now.')
    }),
    helpRow('SCRIPT', 'scripting', '5.0.0', HELP),
  ]),
]

function evalRow(name: string, isSha: boolean, readOnly: boolean, summary: string, since: string): CommandRow {
  const script = (args: Arguments, session: Session): ScriptCall => {
    const count = Number(integerArgument(args, 2))
    if (count > args.count - 3) throw new ReplyError("ERR Number of keys can't be greater than number of args")
    if (count < 0) throw new ReplyError("ERR Number of keys can't be negative")
    const keys = range(args, 3, 3 + count)
    return { session, script: args.bytes(1), isSha, keys, args: range(args, 3 + count), readOnly }
  }
  return {
    name,
    arity: -3,
    flags: readOnly ? ['readonly', 'noscript', 'stale', 'movablekeys'] : ['noscript', 'stale', 'movablekeys'],
    keys: readOnly ? reads(COUNTED_KEYS) : updates(COUNTED_KEYS),
    keyCountAt: 2,
    group: 'scripting',
    summary,
    since,
    complexity: 'Depends on the script.',
    syntax: `${isSha ? 'sha1' : 'script'} numkeys [key [key ...]] [arg [arg ...]]`,
    action: { kind: 'direct', script, run: (call) => evaluate(call, script(call.args, call.session)) },
  }
}

function evaluate(call: Call, script: ScriptCall): void {
  replyWhen<Buffer | string>(
    call,
    (done) => call.session.server.scripts.run(script, done),
    (reply, result) => (typeof result === 'string' ? reply.error(result) : reply.encoded(result, true)),
  )
}

function load(call: Call): void {
  replyWhen<string>(
    call,
    (done) => call.session.server.scripts.load(call.args.bytes(2), call.session, done),
    (reply, sha) => reply.text(sha),
  )
}

function exists(call: Call): void {
  const shas = range(call.args, 2).map((sha) => sha.toString('latin1'))
  replyWhen<readonly boolean[]>(
    call,
    (done) => call.session.server.scripts.exist(shas, done),
    (reply, known) => {
      reply.array(known.length)
      for (const each of known) reply.integer(each ? 1 : 0)
    },
  )
}

function flush(call: Call): void {
  const { args } = call
  if (args.count > 3 || (args.count === 3 && !args.is(2, 'SYNC') && !args.is(2, 'ASYNC')))
    throw new ReplyError('ERR SCRIPT FLUSH only support SYNC|ASYNC option')
  replyWhen<void>(
    call,
    (done) => call.session.server.scripts.flush(done),
    (reply) => reply.ok(),
  )
}

/** Returns views of the arguments `[first, end)`. */
function range(args: Arguments, first: number, end: number = args.count): Buffer[] {
  const list: Buffer[] = []
  for (let i = first; i < end; i++) list.push(args.bytes(i))
  return list
}
