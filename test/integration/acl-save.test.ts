/** The users of redis-server load here, as `ACL SAVE` and `ACL LIST` write them. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseUsers } from '../../src/access/index.ts'
import { randomBelow, SeededRandom } from '../../src/lib/random.ts'
import { INDEX } from '../support/access.ts'
import { missing, skipIf } from '../support/skip.ts'
import { Peer } from './cli/peer.ts'

const test = skipIf(missing('redis-server'), suite('integration: ACL files of Redis'))

test('a rule for any command or category of Redis loads, and so does what Redis makes of random rules', async () => {
  const redis = await Peer.redis()
  const list = async (...words: string[]): Promise<string[]> =>
    ((await redis.client().command(words)) as Buffer[]).map(String)
  try {
    const categories = (await list('ACL', 'CAT')).map((name) => `@${name}`)
    const commands = await list('COMMAND', 'LIST')
    for (const name of [...commands, ...categories]) {
      const warnings: string[] = []
      parseUsers(`user a +${name} -${name}`, INDEX, (warning) => warnings.push(warning))
      assert.is(warnings.length, name.startsWith('@') || INDEX.named(name) !== null ? 0 : 1, name)
    }
    const random = new SeededRandom(1)
    const pick = (names: readonly string[]): string => names[randomBelow(random, names.length)] as string
    const others = ['+@all', '+select|0', '(~a* +get)', '>secret', '%R~b*', 'on', 'skip-sanitize-payload']
    for (let user = 0; user < 60; user++) {
      const rule = (): string =>
        random.next() < 0.3 ? pick(others) : pick(['+', '-']) + pick(random.next() < 0.5 ? commands : categories)
      await redis.client().command(['ACL', 'SETUSER', `u${user}`, ...Array.from({ length: 5 }, rule)])
    }
    assert.is(parseUsers((await list('ACL', 'LIST')).join('\n'), INDEX).length, 61)
  } finally {
    await redis.close()
  }
})

test.run()
