/**
 * Returns how many seeds or random inputs a test tries: `quick` in `npm test` and CI, and `full` in
 * `npm run test:all`, which sets `TEST_ROUNDS=full`. Call it from the test file itself: the runner
 * finds the files with two sizes by their import of this module.
 */
export function rounds(quick: number, full: number): number {
  return process.env['TEST_ROUNDS'] === 'full' ? full : quick
}
