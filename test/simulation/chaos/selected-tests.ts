/**
 * Stands in for `uvu` in the test file of a mutant. Its suites run only the selected tests, and
 * only until one fails.
 */
import { registerHooks } from 'node:module'
import { type Callback, suite as realSuite, type Test } from 'uvu'

let selection = ''
let hasFailed = false

/** Test files that are imported from now on run only the tests whose names contain `words`. */
export function selectTests(words: string): void {
  selection = words
  registerHooks({
    resolve: (specifier, context, nextResolve) =>
      nextResolve(specifier === 'uvu' ? import.meta.url : specifier, context),
  })
}

/** @public Test files import this function as that of `uvu`. */
export function suite<Context>(title?: string, context?: Context): Test<Context> {
  const test = realSuite(title, context)
  const add = (name: string, run: Callback<Context>): void => {
    if (!name.includes(selection)) return
    test(name, async (state) => {
      if (hasFailed) return
      hasFailed = true
      await run(state)
      hasFailed = false
    })
  }
  return Object.assign(add, test)
}
