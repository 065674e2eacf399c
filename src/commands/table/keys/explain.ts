/** EXPLAIN: the state of a key, as `GET /explain/{key}` returns it. */
import { explainKey } from '../../../requests/explain-key.ts'
import { finishWithError, ONE_KEY, reads } from '../builders.ts'
import type { CommandRow } from '../command.ts'

export const EXPLAIN: CommandRow = {
  name: 'EXPLAIN',
  arity: 2,
  flags: ['readonly'],
  keys: reads(ONE_KEY),
  group: 'generic',
  summary: 'Returns the same JSON as `GET /explain/{key}`: where a key is and what is stored under it.',
  since: '0.1.0',
  complexity: 'O(1)',
  syntax: 'key',
  action: {
    kind: 'direct',
    run: (call) => {
      const later = call.later()
      explainKey(call.cache, call.session.database, Buffer.from(later.args.bytes(1)), (error, explanation) => {
        if (error !== null) return finishWithError(later, error)
        later.reply.text(JSON.stringify(explanation))
        later.finish()
      })
    },
  },
}
