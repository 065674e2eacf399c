/** The mutants that the model must find. Each one lacks one rule of a store. */

/** The rules of the protocol, which `store.ts` states itself and can leave out. */
export const RULES = [
  'a ballot ends the old term',
  'a failover needs a quorum',
  'a set needs a quorum',
  'proposed replicas catch up first',
  'a proposed set counts at once',
  'a new primary records a set first',
  'a transfer goes to a listed member',
] as const
export type Rule = (typeof RULES)[number]

/** The decisions of `in-sync-rule.ts`: a snippet of that file, and its replacement. */
export const DECISIONS: Readonly<Record<string, readonly [string, string]>> = {
  'unlisted-copy-counts': ['set.members.includes(name) && copy', 'copy'],
  'older-copy-counts': [' && holds(copy, set, order)', ''],
  'one-copy-is-enough': ['Math.max(1, set.members.length - 1)', '1'],
  'unsynced-replica-counts': ["(refuses && since === 'crashed')", 'false'],
  'only-copy-not-synced': ['members.length < 2', 'false'],
  'outdated-copy-serves': ['!fitsPowerCut(answers, listedCopies, set, syncsWrites)', 'false'],
  'power-cut-needs-operator': ['!fitsPowerCut(answers, listedCopies, set, syncsWrites)', 'true'],
  'new-volume-counts': ['2 * withSet.length >= set.voters', 'true'],
  'stopped-replica-counts': [" && listedCopies.some(({ since }) => since === 'running' || since === 'crashed')", ''],
  'new-volume-starts-empty': ['[...absent, ...unread]', 'unread'],
  'nearest-copy-wins': ['compareStamps(a.position, b.position)', '0'],
}
