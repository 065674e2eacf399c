/**
 * `npm run formats`: rewrites the fixtures of the current formats, after a deliberate change. The
 * fixtures of released versions are never rewritten.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Entry } from '../../src/model/entry.ts'
import { slotOf } from '../../src/model/slot.ts'
import { BatchWriter, fileHeader } from '../../src/persistence/records.ts'
import { writeDirectory } from './directory.ts'
import { numbers } from './numbers.ts'
import { describe, SAMPLES } from './samples.ts'

const path = (name: string): string => join(import.meta.dirname, name)

const messages = Object.entries(SAMPLES).map(([name, sample]) => {
  const bytes = sample.encode()
  return `${name}\n${bytes.toString('hex')}\n${describe(sample.decode?.(bytes))}\n`
})
writeFileSync(path('messages.txt'), messages.join('\n'))
writeFileSync(path('numbers.txt'), numbers())

await writeDirectory(path('current'))

// A further log has the records that a single member writes late or never.
const entryOf = (key: string): Entry => new Entry().setKey(Buffer.from(key)).setVersion(Date.now(), 0, 'fixture')
const [evicted, moved] = [entryOf('evicted'), entryOf('moved')]
const batch = new BatchWriter()
batch.entry(evicted)
batch.entry(moved)
batch.dropped(evicted)
batch.held(slotOf(moved.key))
batch.slotDropped(slotOf(moved.key))
batch.released(slotOf(moved.key))
batch.held(slotOf(evicted.key))
batch.entry(evicted)
batch.holdsAbandoned()
batch.featureLevel(0)
const header = fileHeader({ clusterId: 'jackdaw', name: 'fixture' })
writeFileSync(path('current/log-3'), Buffer.concat([header, ...batch.finish()]))
