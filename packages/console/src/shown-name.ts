/** Names of keys and properties in a form that shows their white space and invisible characters. */

const UNCLEAR = /^$|^[" ]| $| {2}|(?! )[\p{C}\p{Z}]/u
const INVISIBLE = /(?! )[\p{C}\p{Z}]/gu

/** Returns a plain name as it is, and an ambiguous one as a JSON string. */
export function shownName(name: string): string {
  if (!UNCLEAR.test(name)) return name
  return JSON.stringify(name).replace(INVISIBLE, (character) =>
    character.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`),
  )
}
