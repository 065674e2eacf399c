/**
 * Formats the line of CLIENT LIST and CLIENT INFO for one client, with the fields of Redis. Fields
 * that do not apply to Jackdaw are 0.
 */
import type { Session } from './session.ts'

export type ClientType = 'normal' | 'pubsub' | 'master' | 'replica'

export function typeOf(session: Session): ClientType {
  return session.subscriptions > 0 ? 'pubsub' : 'normal'
}

/** Returns the line of one client, without a line end. */
export function clientLine(session: Session): string {
  const { control } = session
  const nowMs = session.server.clock.now()
  const fields: (readonly [string, string | number])[] = [
    ['id', session.id],
    ['addr', session.address],
    ['laddr', session.localAddress],
    ['fd', 0],
    ['name', session.name],
    ['age', Math.floor((nowMs - session.createdAtMs) / 1000)],
    ['idle', Math.max(0, Math.floor((nowMs - session.lastActiveMs) / 1000))],
    ['flags', flagsOf(session)],
    ['db', session.database],
    ['sub', session.channels.size],
    ['psub', session.patterns.size],
    ['ssub', session.shardChannels.size],
    ['multi', control.inTransaction ? control.queued : -1],
    ['qbuf', control.inputBytes],
    ['qbuf-free', 0],
    ['argv-mem', 0],
    ['multi-mem', 0],
    ['rbs', 0],
    ['rbp', 0],
    ['obl', 0],
    ['oll', 0],
    ['omem', control.outputBytes],
    ['tot-mem', control.inputBytes + control.outputBytes],
    ['events', 'r'],
    ['cmd', session.lastCommand === '' ? 'NULL' : session.lastCommand],
    ['user', session.user?.name ?? '(none)'],
    ['redir', session.tracking?.options.redirect ?? -1],
    ['resp', session.protocol],
    ['lib-name', session.libName],
    ['lib-ver', session.libVersion],
    ['tot-cmds', session.commands],
  ]
  return fields.map(([name, value]) => `${name}=${value}`).join(' ')
}

function flagsOf(session: Session): string {
  const flags = [
    session.server.trace.isMonitor(session) ? 'O' : '',
    session.control.inTransaction ? 'x' : '',
    session.control.blocked ? 'b' : '',
    session.subscriptions > 0 ? 'P' : '',
    session.tracking === null ? '' : 't',
    session.tracking?.isRedirectBroken === true ? 'R' : '',
    session.tracking?.options.broadcast === true ? 'B' : '',
    session.noEvict ? 'e' : '',
    session.noTouch ? 'T' : '',
  ].join('')
  return flags === '' ? 'N' : flags
}
