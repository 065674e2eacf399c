/** Public interface of the script engine. */
export { type RunTime, ScriptEngine } from './engine.ts'
export type { Protocol, ScriptInput } from './instance.ts'
export { parseScript, type Script } from './script.ts'
export type { ScriptClient } from './sliced-run.ts'
