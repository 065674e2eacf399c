/**
 * Member commands: commands about state that each member keeps for itself, namely its connections
 * and settings. On the port for standalone clients, every member executes such a command for its
 * own state, and the reply combines the results. CLIENT LIST therefore shows the clients of the
 * whole cluster, such as all workers of a job queue. On the port for cluster clients, the command
 * covers only one member, as in Redis Cluster.
 */
import type { Cluster, MemberCall } from '../../cache/cache.ts'
import * as proto from '../../generated/peer.ts'
import { CallKind } from '../../generated/peer.ts'
import { mapped } from '../../lib/protobuf.ts'
import { afterPartialEffect, type Done, mapDone } from '../../model/errors.ts'
import { argumentsOf } from '../arguments.ts'
import { ReplyError } from '../reply-error.ts'
import type { ReplyWriter } from '../reply-writer.ts'
import type { RespServerState } from '../session/session.ts'
import { replyWithResult } from '../table/builders.ts'
import type { Call, MemberPart, SessionCommand } from '../table/command.ts'
import { type CommandTable, resolveCommand } from '../table/command-table.ts'

/**
 * The call by which a member asks another member to execute a command such as CLIENT LIST for its
 * own clients. The request has the command's arguments, already validated, and the response has
 * that member's result.
 */
const PART: MemberCall<readonly Buffer[], Buffer> = {
  kind: CallKind.COMMAND_PART,
  request: mapped(
    proto.CommandPartRequest,
    (words) => ({ words }),
    ({ words }) => words,
  ),
  response: mapped(
    proto.CommandPartResponse,
    (result) => ({ result }),
    ({ result }) => result,
  ),
}

/**
 * Returns the other members that a command such as CLIENT LIST covers: none on the cluster port.
 */
export function membersFor({ session, cache }: Call): readonly string[] {
  return session.server.cluster ? [] : cache.cluster.others
}

/**
 * Returns a command action that runs the function `part` at this member and at every other member.
 * `write` receives the results of all members and writes the reply. `isReport` is true if `part`
 * changes nothing.
 */
export function onAllMembers(
  part: MemberPart,
  write: (reply: ReplyWriter, results: readonly string[], call: Call) => void,
  isReport: boolean = false,
): SessionCommand {
  const run = (call: Call): void => {
    const own = part(call.args, call.session.server, call.session)
    replyWithResult<string[]>(
      call,
      (done) =>
        askOthers(
          call,
          mapDone(done, (others) => [own, ...others]),
          isReport,
        ),
      (reply, results) => write(reply, results, call),
    )
  }
  return { kind: 'direct', run, part }
}

/**
 * Asks the other members to execute the command for their own clients, and passes their results to
 * `done`. A member may receive the request twice. If a member does not respond, the call fails,
 * although the remaining members have executed the command.
 */
export function askOthers(call: Call, done: Done<string[]>, isReport: boolean = false): void {
  const { args, cache, session } = call
  const words = Array.from({ length: args.count }, (_, i) => args.copy(i))
  const answered: Done<readonly Buffer[]> = (error, results) => {
    if (error === null) done(null, results.map(String))
    else done(isReport ? error : afterPartialEffect(error), null)
  }
  cache.cluster.ask(membersFor(call), PART, words, session.boundary.around(answered))
}

/**
 * Registers the handler for commands such as CLIENT LIST that another member asks this member to
 * execute for its own clients. A command that is invalid at this member has no effect and gives an
 * empty result.
 */
export function serveParts(cluster: Pick<Cluster, 'answer'>, table: CommandTable, server: RespServerState): void {
  const resultOf = (words: readonly Buffer[]): string => {
    const args = argumentsOf(words)
    try {
      const { action } = resolveCommand(table.find(args), args)
      return (action.kind === 'direct' && action.part?.(args, server, null)) || ''
    } catch (error) {
      if (error instanceof ReplyError) return ''
      throw error
    }
  }
  cluster.answer(PART, (words, respond) => respond(Buffer.from(resultOf(words))))
}
