/**
 * ErrorStats: counts error replies for INFO: by command, and by their first word, such as `OOM`.
 */

/**
 * Limit for the number of distinct error codes, because scripts can reply with any word. Beyond the
 * limit, an error with a new code is counted only in the total and for its command.
 */
const MAX_CODES = 128
const MAX_CODE_CHARS = 64

/** The errors that Redis gives before it executes a command. They count as rejected calls. */
const REJECTION = /^(ASK|CLUSTERDOWN|CROSSSLOT|MISCONF|MOVED|NOAUTH|NOPERM|OOM|ERR wrong number of arguments) /

export interface CommandErrors {
  rejected: number
  failed: number
}

export class ErrorStats {
  readonly #byCode = new Map<string, number>()
  readonly #byCommand = new Map<string, CommandErrors>()
  #total = 0

  get total(): number {
    return this.#total
  }

  get byCode(): ReadonlyMap<string, number> {
    return this.#byCode
  }

  get byCommand(): ReadonlyMap<string, Readonly<CommandErrors>> {
    return this.#byCommand
  }

  /**
   * Counts an error reply. `text` is the error without the leading `-`. `command` is the name of
   * the command that failed, if it is known.
   */
  count(text: string, command?: string): void {
    if (command !== undefined) {
      const errors = this.#byCommand.get(command) ?? { rejected: 0, failed: 0 }
      errors[REJECTION.test(text) ? 'rejected' : 'failed']++
      this.#byCommand.set(command, errors)
    }
    this.#total++
    const code = /^\S*/.exec(text)?.[0].slice(0, MAX_CODE_CHARS) ?? ''
    const known = this.#byCode.get(code)
    if (known !== undefined || this.#byCode.size < MAX_CODES) this.#byCode.set(code, (known ?? 0) + 1)
  }

  reset(): void {
    this.#byCode.clear()
    this.#byCommand.clear()
    this.#total = 0
  }
}
