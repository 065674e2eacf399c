/**
 * Codes: named groups of small integers, in place of enums, which Node.js cannot run directly.
 *
 *     export const Color = codes('Color', { Red: 1, Green: 2 })
 *     export type Color = CodeOf<typeof Color>
 *
 * A code is a plain number at run time. Its TypeScript type is branded with the name of its group,
 * so the compiler rejects a bare number and a code of another group, even one with the same value.
 */

declare const GROUP: unique symbol

type Values = Readonly<Record<string, number>>
type Group<Name, T> = { readonly [Member in keyof T]: T[Member] & { readonly [GROUP]: Name } }

/** The union type of all codes in a group that `codes` has defined. */
export type CodeOf<G> = G[keyof G]

/**
 * The type of several flags of a group, combined with `|`. TypeScript types the result of `|` as a
 * plain number, so this type has to accept plain numbers too.
 */
export type BitsOf<Name> = number & { readonly [GROUP]?: Name }

/**
 * Defines a named group of integer codes, like an enum. Throws if two codes have the same value.
 */
export function codes<const Name extends string, const T extends Values>(name: Name, values: T): Group<Name, T> {
  const numbers = Object.values(values)
  if (new Set(numbers).size < numbers.length) throw new RangeError(`two codes of ${name} have the same value`)
  return Object.freeze(values) as Group<Name, T>
}

/** Defines a named group of flags. Each flag must be a single bit. */
export function flags<const Name extends string, const T extends Values>(name: Name, values: T): Group<Name, T> {
  for (const bit of Object.values(values))
    if (bit <= 0 || (bit & (bit - 1)) !== 0) throw new RangeError(`the flag ${bit} of ${name} is not one bit`)
  return codes(name, values)
}

/**
 * Builds a lookup table for a group of codes. `rows` has one row for the name of each code, which
 * the compiler enforces. The result is an array of these rows, indexed by the numeric code.
 */
export function tableOf<G extends Values, Rows extends Record<keyof G, unknown>>(
  group: G,
  rows: Rows,
): readonly (Rows[keyof G] | undefined)[] {
  const table = Array.from<Rows[keyof G] | undefined>({ length: Math.max(...Object.values(group)) + 1 })
  for (const [name, code] of Object.entries(group)) table[code] = rows[name as keyof G]
  return table
}
