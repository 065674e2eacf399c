/** Public interface of the script engine. */
export { ScriptEngine, TimeBudget } from './engine.ts'
export { type Protocol, type ScriptInput, ScriptStopped, TOO_LONG } from './instance.ts'
export { MAX_MEMORY_BYTES, MEMORY_PER_REPLY_BYTE, MIN_MEMORY_BYTES } from './options.ts'
export { parseScript, type Script } from './script.ts'
export type { ScriptClient } from './sliced-script.ts'
