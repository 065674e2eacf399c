/** Random choices in tests. */
import { type Random, randomBelow } from '../../src/lib/random.ts'

/** Returns one of `items`, which must not be empty. */
export function pick<T>(random: Random, items: readonly T[]): T {
  return items[randomBelow(random, items.length)] as T
}
