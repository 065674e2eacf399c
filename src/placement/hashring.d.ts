/** Types for the part of the package `hashring` that placement uses. */
declare module 'hashring' {
  export default class HashRing {
    constructor(servers: Record<string, { readonly vnodes: number }>)
    /** The points of each server in ascending order, from 0 to 2^32 - 1. */
    points(): Record<string, number[]>
  }
}
