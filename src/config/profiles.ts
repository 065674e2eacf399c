/**
 * Profiles: named sets of defaults for the usual kinds of use. The values are written as in flags.
 * An option that the operator sets takes precedence, and no other code asks for the profile to
 * decide what it does. `npm run render` copies this table to the chart.
 */
export const PROFILES = {
  cache: {},
  'read-heavy': { replicas: 'all', maxStaleMs: '1000' },
  store: {
    replicas: '2',
    unshardedDatabases: 'all',
    evictionPolicy: 'noeviction',
    ack: 'replica',
    partition: 'refuse',
    persistSync: 'always',
  },
} as const

export type Profile = keyof typeof PROFILES
