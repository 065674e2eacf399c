/** `evictableDatabases` is set on a running store, and removed again as the documentation says. */
import { withRelease } from '../helm.ts'
import { requireKeys, writeKeys } from '../key-set.ts'
import type { Scenario } from '../scenario.ts'
import { volumeValues, withoutVolumes } from './volumes.ts'

const NAMESPACE = 'jackdaw-e2e-evictable'
const MEMORY_BYTES = 64 * 1024 * 1024
const PAGE_BYTES = 20_000
const PIPELINE = 100

/** Writes pages of twice the memory to database 1, and prints the number of refused ones. */
const WRITE_PAGES = `
const socket = require('node:net').connect(6379, 'jackdaw')
const replies = require('node:readline').createInterface(socket)[Symbol.asyncIterator]()
socket.write('SELECT 1\\r\\n')
await replies.next()
let refused = 0
for (let page = 0; page < ${(2 * MEMORY_BYTES) / PAGE_BYTES}; ) {
  for (let i = 0; i < ${PIPELINE}; i++) socket.write('SETRANGE page-' + page++ + ' ${PAGE_BYTES} x\\r\\n')
  for (let i = 0; i < ${PIPELINE}; i++) if ((await replies.next()).value.startsWith('-')) refused++
}
console.log(refused)
socket.destroy()`

export const evictableDatabases: Scenario = {
  name: 'helm upgrade makes a database of a full store evictable, and a rollback after a flush keeps the others',
  timeoutMs: 900_000,
  long: true,
  leftOut: withoutVolumes,
  async run(context) {
    const values = ['profile=store', `maxMemoryBytes=${MEMORY_BYTES}`, ...volumeValues('persistence', context.settings)]
    await withRelease(context, NAMESPACE, { values }, async (release) => {
      const { kube, client } = release
      const inPod = (...command: string[]): Promise<string> =>
        kube.kubectl(['exec', `${kube.name}-0`, '--', ...command], { timeoutMs: 120_000 })
      const refusedPages = async (): Promise<number> =>
        Number(await inPod('node', '--eval', `(async () => {${WRITE_PAGES}})()`))
      await writeKeys(client)
      if (!((await refusedPages()) > 0)) throw new Error('the store took all pages without the option')
      await release.upgrade(['options.evictableDatabases=1'])
      const refused = await refusedPages()
      if (refused !== 0) throw new Error(`${refused} pages were refused with the option`)
      context.note('keys checked beside the pages', await requireKeys(client, 'after the upgrade'))
      await inPod('jackdaw', 'flush', '--database=1', '--yes')
      await release.rollback()
      context.note('keys checked after the rollback', await requireKeys(client, 'after the rollback'))
      await writeKeys(client)
    })
  },
}
