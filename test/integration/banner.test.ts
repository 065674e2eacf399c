/** A member at a terminal, which `script` of util-linux provides. */
import { execSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { kill, startLoneMember } from '../support/lone-member.ts'
import { missing, NOT_LINUX, skipIf } from '../support/skip.ts'
import { until } from '../support/until.ts'

const test = skipIf(NOT_LINUX ?? missing('script', 'curl'), suite('start lines'))

test('a terminal gets commands that work, and a log without JSON', async () => {
  const before = `exec script --quiet --command "exec $(printf "'%s' " "$@")" /dev/null`
  const member = await startLoneMember({ stdio: ['pipe', 'pipe', 'inherit'], before })
  try {
    let output = ''
    member.child.stdout?.on('data', (chunk) => {
      output += chunk
    })
    await until(
      () => output.includes('GET greeting') && /^\d\d:\d\d:\d\d info +listening .*http=\d+/m.test(output),
      'the lines',
    )
    const printed = output.match(/curl .*/g)?.map((command) => execSync(command, { stdio: 'pipe' }).toString())
    assert.equal(printed, ['{"set":1}\n', '"hello"\n'])
    for (const [url] of output.matchAll(/(?<= {2})http:\S+/g)) assert.is((await fetch(url)).status, 200, url)
  } finally {
    member.child.stdin?.write('\x03')
    await until(async () => member.child.exitCode !== null, 'Ctrl-C to stop the member').finally(() => kill(member))
  }
})

test.run()
