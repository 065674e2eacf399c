/**
 * ScriptEngine: runs Redis scripts in Lua 5.1.
 *
 * Each run has a Lua instance for itself, and instances are used again. A script that ends in a
 * trap or grows too large takes its instance with it, so no script harms the next one.
 */
import { readFileSync } from 'node:fs'
import { NO_BYTES } from '../lib/bytes.ts'
import type { Clock } from '../lib/clock.ts'
import { type Random, randomBelow } from '../lib/random.ts'
import { LuaInstance, type Protocol, type ScriptHost, type ScriptInput } from './instance.ts'
import type { Script } from './script.ts'

export interface ScriptEngineOptions {
  readonly clock: Clock
  /** Seeds `math.random`. */
  readonly random: Random
  /** `REDIS_VERSION` in scripts, such as `7.0.15`. */
  readonly redisVersion: string
  readonly log: ScriptHost['log']
}

/** A longer script is stopped. The time in which it waits for other members does not count. */
const MAX_RUN_MS = 500
/** Memory limit of one script: its values, arguments and reply. */
const MAX_MEMORY_BYTES = 64 * 1024 * 1024
/** A larger instance is not used again. */
const MAX_IDLE_BYTES = 8 * 1024 * 1024
const MAX_IDLE_INSTANCES = 4
/** Scripts that wait for other members at a time. Each has the memory of an instance. */
const MAX_STARTED_SCRIPTS = 32

export class ScriptEngine {
  readonly #options: ScriptEngineOptions
  readonly #version: number
  readonly #idle: LuaInstance[] = []
  /** Scripts of `start` that run or wait. */
  #started = 0
  /** Scripts that begin when others end. */
  readonly #queue: (() => void)[] = []
  /** Loaded for the first script. */
  #module: WebAssembly.Module | null = null
  /** Executes the commands of the script that `run` started last. */
  #call: ScriptHost['call'] = () => NO_BYTES
  #startedMs = 0
  readonly #host: ScriptHost

  constructor(options: ScriptEngineOptions) {
    this.#options = options
    this.#host = {
      call: (memory, start, end, protocol) => this.#call(memory, start, end, protocol),
      expired: () => options.clock.now() - this.#startedMs > MAX_RUN_MS,
      log: options.log,
    }
    this.#version = options.redisVersion.split('.').reduce((sum, part) => sum * 256 + Number(part), 0)
  }

  /** Returns the error reply for a script that cannot be compiled, else `null`. */
  check(script: Script): string | null {
    const instance = this.#take()
    const message = instance.compile(script)
    this.#keep(instance)
    return message === null ? null : `ERR Error compiling script (new function): ${message}`
  }

  /**
   * Runs a script and returns its reply in RESP. `call` executes a command, see `ScriptHost`.
   * Errors of the script, its limits included, are replies.
   */
  run(input: ScriptInput, call: (memory: Buffer, start: number, end: number, protocol: Protocol) => Buffer): Buffer {
    this.#call = call
    this.#startedMs = this.#options.clock.now()
    try {
      const instance = this.#take()
      const reply = refusal(instance.compile(input.script)) ?? instance.run(input, this.#host)
      this.#keep(instance)
      return reply
    } catch (error) {
      return trapReply(error, input.script)
    }
  }

  /**
   * Runs a script whose commands may reply later. Other scripts run while this one waits. If too
   * many wait, it begins later.
   */
  async start(input: ScriptInput, call: (request: Buffer, protocol: Protocol) => Promise<Buffer>): Promise<Buffer> {
    if (this.#started === MAX_STARTED_SCRIPTS) await new Promise<void>((resolve) => this.#queue.push(resolve))
    else this.#started++
    try {
      return await this.#startNow(input, call)
    } finally {
      const next = this.#queue.shift()
      if (next === undefined) this.#started--
      else next()
    }
  }

  async #startNow(input: ScriptInput, call: (request: Buffer, protocol: Protocol) => Promise<Buffer>): Promise<Buffer> {
    const { clock, log } = this.#options
    let startedMs = clock.now()
    const host: ScriptHost = {
      call: async (memory, start, end, protocol) => {
        const request = Buffer.from(memory.subarray(start, end))
        const calledMs = clock.now()
        const reply = await call(request, protocol)
        startedMs += clock.now() - calledMs
        return reply
      },
      expired: () => clock.now() - startedMs > MAX_RUN_MS,
      log,
    }
    try {
      const instance = this.#take()
      const reply = refusal(instance.compile(input.script)) ?? (await instance.start(input, host))
      this.#keep(instance)
      return reply
    } catch (error) {
      return trapReply(error, input.script)
    }
  }

  #take(): LuaInstance {
    const idle = this.#idle.pop()
    if (idle !== undefined) return idle
    this.#module ??= new WebAssembly.Module(readFileSync(new URL('./lua/lua.wasm', import.meta.url)))
    return new LuaInstance(this.#module, MAX_MEMORY_BYTES, this.#version, randomBelow(this.#options.random, 2 ** 32))
  }

  #keep(instance: LuaInstance): void {
    if (this.#idle.length < MAX_IDLE_INSTANCES && instance.memoryBytes <= MAX_IDLE_BYTES) this.#idle.push(instance)
  }
}

function errorReply(text: string): Buffer {
  return Buffer.from(`-${text.replace(/[\r\n]/g, ' ')}\r\n`)
}

function refusal(message: string | null): Buffer | null {
  return message === null ? null : errorReply(`ERR Error compiling script (new function): ${message}`)
}

/** A trap of WebAssembly stands for an overflow of the stack or the memory. */
function trapReply(error: unknown, { sha }: Script): Buffer {
  if (error instanceof WebAssembly.RuntimeError || error instanceof RangeError)
    return errorReply(`ERR Error running script ${sha}, not enough memory or stack`)
  throw error
}
