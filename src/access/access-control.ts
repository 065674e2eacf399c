/**
 * AccessControl: holds the users that are configured on this member, and authenticates clients.
 *
 * Without configuration there is one user, `default`, who may do everything. Clients that connect
 * from another machine are refused in protected mode. Without protected mode, they are served, but
 * may not use administrative commands: CONFIG SET, CLIENT KILL, CLIENT PAUSE, adding and removing
 * members. CONFIG SET of the parameters that applications need is still allowed. With configured
 * users, exactly their rules apply.
 *
 * A protocol server looks up a connection's user once, and again whenever the users have been
 * reloaded (see `version`). The server then ends the requests in progress whose user has lost a
 * permission (`User.covers`). The server also records logins and refusals in `log`.
 */
import { isLoopback } from '../lib/address.ts'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { parseUsers, sha256 } from './acl-file.ts'
import { AuditLog } from './audit-log.ts'
import type { CommandIndex } from './command-index.ts'
import type { User } from './user.ts'
import { UserShares } from './user-shares.ts'

/** The user of clients that do not log in. */
export const DEFAULT_USER = 'default'

const PROTECTED =
  'protected mode: no password is set, so this member serves only clients on its own machine. Set a password (--password-file or ' +
  '--acl-file), or allow all clients with --protected-mode=off'

const ALL_RIGHTS = `user ${DEFAULT_USER} on nopass ~* &* +@all`
/** ACL rules that allow the read-only administrative commands. */
const READING =
  '+config|get +config|help +client|list +role +monitor +slowlog|get +slowlog|explain +slowlog|len +latency|latest +latency|history'

/**
 * CONFIG SET is allowed even for clients on other machines while no users are configured. The
 * command itself checks which parameters such a client may change.
 */
const CONFIG_SET = 'config|set'

/**
 * Each user may invalidate only a limited number of key prefixes per period of this length. The
 * period equals `MIN_RULE_MS`, the minimum time for which the cluster remembers an invalidated
 * prefix.
 */
const PREFIX_PERIOD_MS = 10_000

export interface AccessControlOptions {
  readonly commands: CommandIndex
  readonly clock: Clock
  readonly logger: Logger
  readonly protectedMode?: boolean
  /** Lower-case host names for `servesBrowsersAt`. A leading `*` matches any text. */
  readonly allowedHosts?: readonly string[]
  /** Reads the configured users from their file again. Called by `reload`. */
  readonly read?: (() => Promise<readonly User[]>) | undefined
}

export class AccessControl {
  readonly commands: CommandIndex
  readonly log: AuditLog
  /** Counts the prefixes that each user has invalidated, over all protocols, to enforce a quota. */
  readonly prefixShares: UserShares
  /**
   * The user `default` with all rights. This user exists only until `replace` installs the
   * configured users.
   */
  readonly #everybody: User
  /**
   * The user for clients on other machines while no users are configured. This user may not run
   * administrative commands that change anything.
   */
  readonly #remoteUser: User
  /**
   * A dummy user for logins with unknown names, so that timing does not reveal which users exist.
   */
  readonly #nobody: User
  readonly #protectedMode: boolean
  readonly #allowedHosts: readonly string[]
  #users: ReadonlyMap<string, User>
  #configured = false
  #version = 0
  readonly #listeners: (() => void)[] = []
  readonly #read: AccessControlOptions['read']

  constructor({ commands, clock, logger, protectedMode = false, allowedHosts = [], read }: AccessControlOptions) {
    this.commands = commands
    this.#read = read
    this.log = new AuditLog(clock, logger)
    this.prefixShares = new UserShares(clock, PREFIX_PERIOD_MS)
    this.#everybody = parseUsers(ALL_RIGHTS, commands)[0] as User
    this.#remoteUser = parseUsers(`${ALL_RIGHTS} -@admin ${READING} +${CONFIG_SET}`, commands)[0] as User
    this.#nobody = parseUsers(`user nobody #${'0'.repeat(64)}`, commands)[0] as User
    this.#protectedMode = protectedMode
    this.#allowedHosts = allowedHosts
    this.#users = new Map([[DEFAULT_USER, this.#everybody]])
  }

  /** A counter that rises with each change of the users. */
  get version(): number {
    return this.#version
  }

  /** Whether users are configured. */
  get configured(): boolean {
    return this.#configured
  }

  /**
   * Whether protected mode is in effect: no users are configured, so only clients on this machine
   * are served.
   */
  get isProtected(): boolean {
    return this.#protectedMode && !this.#configured
  }

  /**
   * Whether browsers may use this member under a lower-case host name. If every client must log in,
   * any name is safe, because a browser sends credentials only to the name that they were given
   * for.
   */
  servesBrowsersAt(name: string): boolean {
    if (this.anonymous(true) === null) return true
    return this.#allowedHosts.some((host) => (host.startsWith('*') ? name.endsWith(host.slice(1)) : name === host))
  }

  /** The error message for a client that has not logged in and may not stay anonymous. */
  get whyLoginIsRequired(): string {
    return this.isProtected ? PROTECTED : 'a login is required'
  }

  get users(): readonly User[] {
    return [...this.#users.values()]
  }

  /**
   * Reads the file of users again. If the file has an error, the promise rejects and the current
   * users are kept.
   */
  async reload(): Promise<void> {
    if (this.#read !== undefined) this.replace(await this.#read())
  }

  /** Replaces all users at once. Without a user `default`, every client must log in. */
  replace(users: readonly User[]): void {
    this.#users = new Map(users.map((user) => [user.name, user]))
    this.#configured = true
    this.#version++
    for (const listener of this.#listeners) listener()
  }

  /** `listener` is called after each change of the users. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Returns `null` if there is no such user, or if the user is disabled. */
  user(name: string): User | null {
    const user = this.#users.get(name)
    return user?.rules.enabled === true ? user : null
  }

  /**
   * Returns the user that a verified client certificate names, or `null` if there is no such user.
   * No password is needed.
   */
  certified(name: string): User | null {
    return this.#configured ? this.user(name) : null
  }

  /**
   * Checks a login and returns the user, or `null` if the name or the password is wrong. Passwords
   * are compared by their SHA-256, in a time that depends neither on the bytes that differ nor on
   * whether the user exists. `local` says whether the client runs on this machine.
   */
  login(name: string, password: Buffer, local: boolean = false): User | null {
    const user = this.user(name)
    const matches = hashesOf(password).filter((hash) => (user ?? this.#nobody).hasPassword(hash))
    if (matches.length === 0 || user === null) return null
    // If no users are configured, any password matches. So the login grants only the rights of a
    // client that has not logged in.
    return this.#configured ? user : this.anonymous(local)
  }

  /**
   * Logs in with a password alone, as in `Authorization: Bearer`. Returns `null` unless exactly one
   * user has this password. O(users).
   */
  loginWithPassword(password: Buffer): User | null {
    const hashes = hashesOf(password)
    const found = this.users
      .filter(({ rules }) => rules.enabled && !rules.withoutPassword)
      .filter((user) => hashes.some((hash) => user.hasPassword(hash)))
    return found.length === 1 ? (found[0] as User) : null
  }

  /**
   * Returns the user for a client that has not logged in, or `null` if a login is required. `local`
   * says whether the client runs on this machine (see `isSameMachine`).
   */
  anonymous(local: boolean): User | null {
    if (!this.#configured && !local) return this.#protectedMode ? null : this.#remoteUser
    const user = this.user(DEFAULT_USER)
    return user?.rules.withoutPassword === true ? user : null
  }

  /**
   * Whether `user` is the restricted user that clients on other machines get while no users are
   * configured.
   */
  isRemote(user: User | null): boolean {
    return user === this.#remoteUser
  }

  /** Whether the command changes the member's state or flushes keys. Such commands are audited. */
  administrates(command: string): boolean {
    return !this.#remoteUser.mayRun(command) || command === CONFIG_SET || command.startsWith('flush')
  }
}

/**
 * Returns the hashes that a client's password may match. Many applications send a secret's file as
 * it is, so the password also counts without the byte order mark and the line end, which a member
 * drops from the same file.
 */
function hashesOf(password: Buffer): Buffer[] {
  const line = password.toString('latin1').replace(/^\xef\xbb\xbf|\r?\n$/g, '')
  const forms = line.length === password.length ? [password] : [password, Buffer.from(line, 'latin1')]
  return forms.map((form) => Buffer.from(sha256(form), 'hex'))
}

/**
 * Whether a connection comes from this machine. Both addresses are those of the accepted socket
 * (`remoteAddress`, `localAddress`): a connection to an external address of the machine itself has
 * the same address on both ends.
 */
export function isSameMachine(remoteAddress: string | undefined, localAddress: string | undefined): boolean {
  if (remoteAddress === undefined) return false
  return remoteAddress === localAddress || isLoopback(remoteAddress.replace(/^::ffff:/, ''))
}
