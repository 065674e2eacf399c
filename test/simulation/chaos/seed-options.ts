/** The options of `npm run simulate` that decide what a seed does, for `parseArgs`. */
export const SEED_OPTIONS = {
  mutant: { type: 'string' },
  slots: { type: 'string' },
  trace: { type: 'boolean' },
  'several-keys': { type: 'boolean' },
  fault: { type: 'string' },
  kinds: { type: 'string' },
  'one-slot': { type: 'boolean' },
  hot: { type: 'boolean' },
} as const
