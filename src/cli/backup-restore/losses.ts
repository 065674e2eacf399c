/**
 * Losses: the data that a backup or a restore leaves out. Each loss is printed at once, and only
 * the number of losses is kept, so that memory use does not grow with them.
 */
import { EXIT, type ExitCode } from '../exit-code.ts'
import { toJsonBytes } from '../json-bytes.ts'
import type { Terminal } from '../terminal.ts'

export interface Loss {
  /** What is missing and why, as in `stored without its tags`. Never contains a value. */
  readonly reason: string
  /** The affected key. Absent for data that has no key, such as a library of Redis functions. */
  readonly key?: Buffer
  readonly database?: number
}

export type OnLoss = (loss: Loss) => void

export class Losses {
  count = 0
  readonly #terminal: Terminal
  readonly #json: boolean

  constructor(terminal: Terminal, json: boolean) {
    this.#terminal = terminal
    this.#json = json
  }

  get exitCode(): ExitCode {
    return this.count === 0 ? EXIT.ok : EXIT.incomplete
  }

  /** The field that reports the losses in the JSON summary. Empty if there are none. */
  get field(): { readonly losses?: number } {
    return this.count === 0 ? {} : { losses: this.count }
  }

  /** The end of the summary line that reports the losses. Empty if there are none. */
  get words(): string {
    return this.count === 0 ? '' : `; not complete: see the ${this.count === 1 ? 'loss' : `${this.count} losses`} above`
  }

  readonly report: OnLoss = ({ reason, key, database = 0 }) => {
    this.count++
    const name = key && toJsonBytes(key)
    const place = database === 0 ? '' : ` of database ${database}`
    if (this.#json) this.#terminal.say(JSON.stringify({ loss: { key: name, database: key && database, reason } }))
    else this.#terminal.say(`LOSS: ${name === undefined ? '' : `key ${JSON.stringify(name)}${place}: `}${reason}`)
  }
}
