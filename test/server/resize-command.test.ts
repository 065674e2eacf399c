/** The command at the end of the advice on memory. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { resizeCommand } from '../../src/server/resize-command.ts'

const test = suite('resize command')

const MIB = 2 ** 20

/** For twice a store of 300 MiB, where a store gets 200 MiB less than its container. */
function command(
  kubernetesNamespace: string | null,
  containerLimitBytes: number | null,
  followsLimit: boolean,
): string {
  const container = { storeBytesFor: (limitBytes: number) => limitBytes - 200 * MIB }
  const size = { containerLimitBytes, followsLimit, targetBytes: 300 * MIB }
  return resizeCommand({ options: { kubernetesNamespace }, container, size }, 2, ['a-0', 'a-1'])
}

test('a store that follows its container gets the limit for twice the store, not twice the limit', () => {
  assert.is(
    command('caches', 500 * MIB, true),
    `kubectl patch pod a-0 a-1 -n caches --subresource resize -p '{"spec":{"containers":[{"name":"jackdaw","resources":{"requests":{"memory":"832Mi"},"limits":{"memory":"832Mi"}}}]}}'`,
  )
  assert.is(command(null, 500 * MIB, true), 'docker update --memory=832m --memory-swap=832m CONTAINER...')
})

test('any other store gets a new size', () => {
  assert.match(command('caches', 500 * MIB, false), '--set maxMemoryBytes=600MiB,resources.limits.memory=832Mi')
  assert.match(command(null, 500 * MIB, false), '=600MiB # with a memory limit of 832 MiB')
  assert.is(command(null, null, true), 'jackdaw start --max-memory-bytes=600MiB')
})

test.run()
