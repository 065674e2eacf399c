/** Types for the part of the package `hashring` that placement and its benchmark use. */
declare module 'hashring' {
  interface RingOptions {
    readonly 'max cache size'?: number
  }
  export default class HashRing {
    constructor(
      servers: Record<string, { readonly vnodes: number }> | readonly string[],
      algorithm?: string,
      options?: RingOptions,
    )
    /** The first `size` distinct servers clockwise from the key. Empty for an empty ring. */
    range(key: string, size: number): string[]
    /** The points of each server in ascending order, from 0 to 2^32 - 1. */
    points(): Record<string, number[]>
    /** The first server clockwise from the key. */
    get(key: string): string
  }
}
