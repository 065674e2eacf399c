/** Terms for tests. */
import type { Term } from '../../src/placement/index.ts'

/** A term that begins a history of its own with an empty slot. */
export function term(name: string, ms: number, hasQuorum: boolean = true, generation: number = 1): Term {
  const stamp = { ms, counter: 0 }
  const history = {
    ...stamp,
    founder: name,
    source: null,
    fork: stamp,
    inheritedStampMs: 0,
    inheritedTermMs: 0,
  }
  return { ...stamp, name, generation, hasQuorum, history }
}

/** `first`, as the term of a failover whose copy has followed `source` until `forkStampMs`. */
export function forked(first: Term, source: Term, forkStampMs: number): Term {
  const { name, generation } = source
  return {
    ...first,
    history: {
      ...first.history,
      source: { name, generation },
      fork: { ms: forkStampMs, counter: 0 },
    },
  }
}

/** The term after a transfer, which continues the history of `before`. */
export function transferred(before: Term, name: string, ms: number): Term {
  return { ...before, name, ms, from: { name: before.name, generation: before.generation } }
}
