/**
 * Held outputs: keeps the writes of a unit from replicas and listeners while they may be undone
 * (`store/undo.ts`). The streams hold a unit until its end anyway. The reports of key changes would
 * leave at once, so they wait here.
 */
import { ByteReader, ByteWriter } from '../lib/bytes.ts'
import { Entry } from '../model/entry.ts'
import type { UndoneOutput } from '../store/index.ts'
import type { Context } from './core/context.ts'
import type { Replicas } from './replicas/replicas.ts'

export class HeldOutputs implements UndoneOutput {
  readonly #context: Pick<Context, 'changes' | 'store'>
  readonly #replicas: Pick<Replicas, 'all'>
  readonly #onKeep: () => void
  /** For each change: `u8 event | text origin | block key`. */
  readonly #reports = new ByteWriter()
  readonly #reported = new Entry()

  constructor(context: Pick<Context, 'changes' | 'store'>, replicas: Pick<Replicas, 'all'>, onKeep: () => void) {
    this.#context = context
    this.#replicas = replicas
    this.#onKeep = onKeep
  }

  /** Like `ChangeStream.report`, but waits for the end of an open undo. */
  report(entry: Entry, event: number): void {
    const { changes, store } = this.#context
    if (store.undo.isOpen) this.#reports.u8(event).text(entry.origin).block(entry.key, entry.keyStart, entry.keyEnd)
    else changes.report(entry, event)
  }

  mark(): void {
    for (const sender of this.#replicas.all()) sender.mark()
  }

  rewind(): void {
    for (const sender of this.#replicas.all()) sender.rewind()
    this.#reports.recycle()
  }

  keep(): void {
    this.#onKeep()
    if (this.#reports.length === 0) return
    const entry = this.#reported
    for (const reader = new ByteReader(this.#reports.view()); reader.remaining > 0; ) {
      const event = reader.u8()
      entry.origin = reader.text()
      this.#context.changes.report(entry.setKey(reader.block()), event)
    }
    this.#reports.recycle()
  }
}
