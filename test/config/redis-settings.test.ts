/** People who come from Redis get a sentence that says what to do. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Machine } from '../../src/config/machine.ts'
import { flagOf, OPTION_NAMES } from '../../src/config/option-table.ts'
import { type Environment, readOptions } from '../../src/config/options.ts'
import { REDIS_SETTINGS } from '../../src/config/redis-settings.ts'
import { configWarnings } from '../../src/config/warnings.ts'

const test = suite('settings of Redis')

const MACHINE: Machine = { hostname: 'a', addresses: [], memoryLimitBytes: null, cpuLimit: null, openFilesLimit: null }

function told(argv: readonly string[], env: Environment = {}): string {
  try {
    return configWarnings(readOptions(argv, env, MACHINE), MACHINE, env).join('\n')
  } catch (error) {
    return (error as Error).message
  }
}

test('each setting as a flag stops the start with its advice, which names only flags that exist', () => {
  const flags = OPTION_NAMES.map(flagOf)
  for (const { names, advice } of REDIS_SETTINGS) {
    for (const name of names.map((each) => each.replace('*', 'x')))
      for (const argv of [[`--${name}`, 'secret'], [`--${name}=secret`]]) {
        assert.match(told(argv), `--${name} is a Redis setting: ${advice}`)
        assert.not.match(told(argv), 'secret')
      }
    for (const flag of advice.match(/--[a-z-]+/g) ?? []) assert.ok(flags.includes(flag), flag)
  }
})

test('a configuration file as an argument names the page with the options', () => {
  assert.match(told(['/etc/redis/redis.conf']), /no configuration file.*redis-conf\.md/)
})

test('a password for Redis is ignored with a warning, unless Jackdaw has one too', () => {
  for (const server of ['REDIS', 'VALKEY']) {
    for (const name of ['PASSWORD', 'PASSWORD_FILE']) {
      const env = { [`${server}_${name}`]: 'secret' }
      assert.is(told([], env), `${server}_${name} is ignored, so clients need no password: set JACKDAW_${name}`)
      assert.is(told(['--password=other'], env), '')
    }
    assert.match(
      told([], { [`${server}_EXTRA_FLAGS`]: '--requirepass secret' }),
      /^\w+ is ignored: docs\S+ lists the Jackdaw options$/,
    )
  }
})

test.run()
