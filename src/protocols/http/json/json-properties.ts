/**
 * Reads a request body that is a JSON object with known property names, and returns a scanner for
 * each value.
 *
 * The schema in the OpenAPI document defines the properties. Unknown and duplicate properties are
 * rejected.
 */
import { isUtf8 } from 'node:buffer'
import { CacheError } from '../../../model/errors.ts'
import { CLOSE_BRACE, COLON, COMMA, JsonScanner, OPEN_BRACE, QUOTE } from '../../../requests/json-scanner.ts'
import type { Schema } from '../request/parameter.ts'

/**
 * The JSON Schema of an object that has all `required` properties, and none that `properties` does
 * not list.
 */
export interface ObjectSchema extends Schema {
  readonly type: 'object'
  readonly required: readonly string[]
  readonly properties: Readonly<Record<string, Schema>>
  readonly additionalProperties: false
}

/**
 * Returns a scanner for each property, positioned before its value. Throws `CacheError`
 * BODY_INVALID.
 */
export function readProperties(body: Buffer, schema: ObjectSchema): ReadonlyMap<string, JsonScanner> {
  if (!isUtf8(body)) throw new CacheError('BODY_INVALID', 'the body is not valid UTF-8')
  const properties = new Map<string, JsonScanner>()
  const scanner = new JsonScanner(body)
  scanner.expect(OPEN_BRACE, 'the object')
  if (!scanner.take(CLOSE_BRACE)) {
    do {
      const name = readName(scanner, schema)
      if (properties.has(name)) throw scanner.error(`duplicate member ${JSON.stringify(name)}`)
      scanner.expect(COLON, 'a colon')
      scanner.peek()
      properties.set(name, new JsonScanner(body, scanner.at))
      scanner.value(2)
    } while (scanner.take(COMMA))
    scanner.expect(CLOSE_BRACE, 'the end of the object')
  }
  if (scanner.peek() !== -1) throw scanner.error('unexpected data after the object')
  for (const name of schema.required) {
    if (!properties.has(name)) throw new CacheError('BODY_INVALID', `the body has no member ${JSON.stringify(name)}`)
  }
  return properties
}

/** Returns the text of a value that must be a string. */
export function readText(scanner: JsonScanner, name: string): Buffer {
  if (scanner.peek() !== QUOTE) throw scanner.error(`${JSON.stringify(name)} must be a string`)
  scanner.string(name)
  return scanner.text()
}

/**
 * Reads a property name, and throws if the schema does not list it. A name that is too long to be a
 * known one is rejected without being decoded. The length check allows 6 bytes for each character,
 * which is the size of an escape sequence.
 */
function readName(scanner: JsonScanner, { properties }: ObjectSchema): string {
  scanner.string('a member name')
  const names = Object.keys(properties)
  const longest = Math.max(...names.map((name) => name.length * 6))
  const name = scanner.stringEnd - scanner.stringStart <= longest ? scanner.text().toString() : ''
  if (!names.includes(name)) throw scanner.error(`unknown member, expected ${names.join(' or ')}`)
  return name
}
