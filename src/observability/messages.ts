/** Converts the figures that members send each other from and to the messages of `peer.proto`. */

import * as proto from '../generated/peer.ts'
import { MalformedError } from '../lib/bytes.ts'
import { mapped, required } from '../lib/protobuf.ts'
import type { MissProjection } from '../model/miss-projection.ts'
import { EVENT_KINDS, type EventRecord } from './overview/events.ts'
import type { Sample } from './overview/history.ts'
import type { MemberFigures } from './overview/overview-types.ts'
import type { MemberTop } from './top/report.ts'
import type { Figures, Row } from './top/tally.ts'

interface Answer extends MemberFigures {
  /**
   * A copy of the asking member's own history, which the responding member has fetched earlier. The
   * copy lets the asking member regain its history after a restart, so it is sent only when that
   * member asks for all samples.
   */
  readonly yours: readonly Sample[]
}

export const MONITOR_RESPONSE = mapped(
  proto.MonitorResponse,
  (answer: Answer) => ({
    ...answer,
    samples: answer.samples.map(sampleToProto),
    yours: answer.yours.map(sampleToProto),
    projection: projectionToProto(answer.projection),
  }),
  (answer) => ({
    ...answer,
    samples: answer.samples.map(sampleFromProto),
    yours: answer.yours.map(sampleFromProto),
    projection: projectionFromProto(answer.projection),
    events: answer.events.filter((event): event is EventRecord => EVENT_KINDS.some((kind) => kind === event.kind)),
  }),
)

export const TOP_RESPONSE = mapped(
  proto.TopResponse,
  ({ traffic, survey, ...top }: MemberTop) => ({
    ...top,
    traffic: {
      ...traffic,
      keys: traffic.keys.map(rowToProto),
      prefixes: traffic.prefixes.map(rowToProto),
      missed: traffic.missed.map(rowToProto),
      clients: traffic.clients.map(rowToProto),
    },
    survey: { ...survey, prefixes: survey.prefixes.map(rowToProto) },
    projection: projectionToProto(top.projection),
  }),
  (top) => {
    const [traffic, survey] = [required(top.traffic, 'the traffic'), required(top.survey, 'the survey')]
    return {
      ...top,
      traffic: {
        ...traffic,
        keys: traffic.keys.map(rowFromProto),
        prefixes: traffic.prefixes.map(rowFromProto),
        missed: traffic.missed.map(rowFromProto),
        clients: traffic.clients.map(checkedClient).map(rowFromProto),
      },
      survey: { ...survey, prefixes: survey.prefixes.map(rowFromProto) },
      projection: projectionFromProto(top.projection),
    }
  },
)

const figureToProto = (figure: number | null): number => figure ?? Number.NaN
const figureFromProto = (figure: number): number | null => (Number.isFinite(figure) ? figure : null)

function sampleToProto([step, ...figures]: Sample): proto.Sample {
  return { step, figures: figures.map(figureToProto) }
}

function sampleFromProto({ step, figures }: proto.Sample): Sample {
  return [step, ...figures.map(figureFromProto)]
}

function projectionToProto(projection: MissProjection): proto.MissProjection {
  return { ...projection, projected: projection.projected.map(figureToProto) }
}

function projectionFromProto(field: proto.MissProjection | undefined): MissProjection {
  const projection = required(field, 'the projection of misses')
  return { ...projection, projected: projection.projected.map(figureFromProto) }
}

function rowToProto([name, figures]: Row<string>): proto.Row {
  return { name, figures }
}

function rowFromProto<Field extends string>({ name, figures }: proto.Row): Row<Field> {
  required(figures['total'], 'the total of a row')
  return [name, figures as Figures<Field>]
}

/** The name of a row of clients is a JSON array of their protocol, host and name. */
function checkedClient(row: proto.Row): proto.Row {
  try {
    const [protocol, host, name] = JSON.parse(row.name)
    if ([protocol, host, name].every((part) => typeof part === 'string')) return row
  } catch {
    // The name is not JSON, or not an array.
  }
  throw new MalformedError('an invalid group of clients')
}
