/**
 * Top: reports which keys, prefixes and clients cause the most traffic and use the most memory.
 * Each member measures its own traffic and surveys its own keys. The member that is asked for a
 * report collects the figures of the others.
 */

import type { CacheCalls, ClusterInfo } from '../../cache/index.ts'
import { CallKind } from '../../generated/peer.ts'
import { NO_BYTES } from '../../lib/bytes.ts'
import { isLive } from '../../model/member-state.ts'
import type { MissProjection } from '../../model/miss-projection.ts'
import type { MissReason } from '../../model/removal-reason.ts'
import type { ResizeCommand } from '../memory-advice.ts'
import { TOP_RESPONSE } from '../messages.ts'
import type { RefusalLog } from '../refusal-log.ts'
import type { SlowLog } from '../slow-log.ts'
import { type MemberTop, reportOf, slowestOf } from './report.ts'
import { Survey, type SurveyParts } from './survey.ts'
import type { SlowCommand, TopReport } from './top-report.ts'
import { Traffic, type TrafficParts } from './traffic.ts'

const ASK_MS = 2000
const SLOW_AGE_MS = 15 * 60_000

export interface TopParts extends TrafficParts, SurveyParts {
  readonly self: string
  readonly projection: () => MissProjection
  readonly resizeCommand: ResizeCommand
  readonly slowLog: SlowLog
  readonly refusals: RefusalLog
  readonly calls: Pick<CacheCalls, 'call' | 'handle'>
  readonly clusterInfo: Pick<ClusterInfo, 'members'>
}

export class Top {
  readonly #parts: TopParts
  readonly #traffic: Traffic
  readonly #survey: Survey

  constructor(parts: TopParts) {
    this.#parts = parts
    this.#traffic = new Traffic(parts)
    this.#survey = new Survey(parts)
    parts.calls.handle(CallKind.TOP, (_from, _body, respond) => respond?.(TOP_RESPONSE.encode(this.#ownFigures())))
  }

  /** The misses of this member, by reason. */
  get misses(): Readonly<Record<MissReason, number>> {
    return { ...this.#traffic.misses }
  }

  /** Asks all live members for their figures, and merges them. */
  report(done: (report: TopReport) => void): void {
    const { self, calls, clusterInfo } = this.#parts
    const others = clusterInfo.members().filter((member) => member.name !== self && isLive(member))
    const heard = [this.#ownFigures()]
    const missing: string[] = []
    const finish = (): void => {
      if (heard.length + missing.length <= others.length) return
      // Sort by member, so that the order of equal rows does not depend on who responded first.
      heard.sort((a, b) => a.member.localeCompare(b.member))
      done(reportOf(heard, missing.sort(), this.#parts.resizeCommand))
    }
    finish()
    for (const { name } of others) {
      calls.call(name, CallKind.TOP, NO_BYTES, ASK_MS, (_failure, body) => {
        if (body === null) missing.push(name)
        else heard.push(TOP_RESPONSE.decode(body))
        finish()
      })
    }
  }

  start(): void {
    this.#traffic.start()
  }

  close(): void {
    this.#traffic.close()
    this.#survey.close()
  }

  #ownFigures(): MemberTop {
    return {
      member: this.#parts.self,
      traffic: this.#traffic.figures(),
      survey: this.#survey.figures(),
      projection: this.#parts.projection(),
      slowest: this.#slowCommands(),
      refused: this.#parts.refusals.rows(),
    }
  }

  #slowCommands(): SlowCommand[] {
    const { self: member, slowLog, clock } = this.#parts
    const slowest = slowestOf(slowLog.peaks.filter(({ atMs }) => clock.wallMs() - atMs < SLOW_AGE_MS))
    return slowest.map(({ atMs, protocol, command, key, clientAddress, durationMs, phases }) => ({
      member,
      atMs,
      command: protocol === 'resp' ? command.toUpperCase() : command,
      key: Buffer.from(key ?? '', 'latin1').toString(),
      client: clientAddress,
      durationMs,
      ...phases,
    }))
  }
}
