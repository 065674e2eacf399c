/**
 * CommandIndex: lists the commands that ACL rules can name, and represents sets of these commands
 * as bitmaps.
 *
 * The list comes from the table of Redis commands. A request of another protocol needs the
 * permission for the equivalent Redis command.
 */

/** The categories of Redis 7.0, in the order of `ACL CAT`. */
export const CATEGORIES = [
  'keyspace',
  'read',
  'write',
  'set',
  'sortedset',
  'list',
  'hash',
  'string',
  'bitmap',
  'hyperloglog',
  'geo',
  'stream',
  'pubsub',
  'admin',
  'fast',
  'slow',
  'blocking',
  'dangerous',
  'connection',
  'transaction',
  'scripting',
] as const

export type Category = (typeof CATEGORIES)[number]

export interface CommandPermission {
  /** The name of the command in lower case, such as `get` or `config|set`. */
  readonly name: string
  readonly categories: readonly Category[]
  /** True if every client may run the command, even without a login: AUTH, HELLO, QUIT, RESET. */
  readonly free: boolean
  /** For an alias: the command whose permission applies. An alias has no permission of its own. */
  readonly aliasOf?: string | undefined
}

/**
 * Permissions for adding and removing members. These actions are HTTP requests, not Redis commands.
 */
const MEMBER_ADMINISTRATION: readonly CommandPermission[] = ['cluster|join', 'cluster|retire'].map((name) => ({
  name,
  categories: ['admin', 'dangerous', 'slow'],
  free: false,
}))

/** A set of commands as a bitmap, indexed by `CommandIndex.numberOf`. */
export type CommandSet = Uint32Array

export class CommandIndex {
  readonly all: CommandSet
  /** Commands that every client may run. */
  readonly free: CommandSet
  readonly #commands: readonly CommandPermission[]
  readonly #numbers: ReadonlyMap<string, number>
  readonly #byCategory: ReadonlyMap<string, CommandSet>

  /** `commands` lists all Redis commands and subcommands that this member has. */
  constructor(commands: readonly CommandPermission[]) {
    this.#commands = [...commands.filter(({ aliasOf }) => aliasOf === undefined), ...MEMBER_ADMINISTRATION]
    const numbers = new Map(this.#commands.map(({ name }, number) => [name, number]))
    this.#numbers = numbers
    for (const { name, aliasOf } of commands)
      if (aliasOf !== undefined) numbers.set(name, numbers.get(aliasOf) as number)
    this.all = this.#setOf(() => true)
    this.free = this.#setOf(({ free }) => free)
    this.#byCategory = new Map(CATEGORIES.map((category) => [category, this.#inCategory(category)]))
  }

  /** Returns the index of a command's bit in a `CommandSet`, or -1 if there is no such command. */
  numberOf(name: string): number {
    return this.#numbers.get(name) ?? -1
  }

  /**
   * Returns the set of the named command and its subcommands. `null` if there is no such command.
   */
  named(name: string): CommandSet | null {
    const original = this.#commands[this.numberOf(name)]
    return original === undefined ? null : this.#setOf((command) => isPartOf(command.name, original.name))
  }

  /**
   * The commands of an ACL category, with their subcommands. `null` if there is no such category.
   */
  categorized(category: string): CommandSet | null {
    return this.#byCategory.get(category) ?? null
  }

  /** Names of the commands in a category, for `ACL CAT`. */
  namesIn(category: Category): readonly string[] {
    return this.#commands.filter(({ categories }) => categories.includes(category)).map(({ name }) => name)
  }

  #inCategory(category: Category): CommandSet {
    const names = this.namesIn(category)
    return this.#setOf((command) => names.some((name) => isPartOf(command.name, name)))
  }

  #setOf(includes: (command: CommandPermission) => boolean): CommandSet {
    const set = new Uint32Array(Math.ceil(this.#commands.length / 32))
    for (const [number, command] of this.#commands.entries()) {
      if (includes(command)) set[number >>> 5] = (set[number >>> 5] as number) | (1 << (number & 31))
    }
    return set
  }
}

function isPartOf(name: string, container: string): boolean {
  return name === container || name.startsWith(`${container}|`)
}
