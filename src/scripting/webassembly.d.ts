/** The parts of the WebAssembly interface that the types of Node.js do not have. */
declare namespace WebAssembly {
  class Memory {
    constructor(descriptor: { initial: number; maximum: number })
    readonly buffer: ArrayBuffer
  }
  class Module {
    constructor(bytes: Uint8Array)
  }
  class Instance {
    constructor(module: Module, imports: Record<string, Record<string, unknown>>)
    readonly exports: Record<string, unknown>
  }
  class RuntimeError extends Error {}
  /**
   * Wraps an async function as a WebAssembly import. A call to that import suspends the WebAssembly
   * code until the promise is settled. The code must have been entered via `promising`.
   */
  class Suspending {
    constructor(fn: (...args: number[]) => Promise<unknown>)
  }
  function promising<Args extends unknown[]>(fn: (...args: Args) => number): (...args: Args) => Promise<number>
}
