/** An Infinispan cluster: `rivals/infinispan`, with the libraries that Maven fetches once. */
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../test/support/free-ports.ts'
import { until } from '../../test/support/until.ts'
import { runProgram } from '../children.ts'
import { BOTH_CORES, HOST, programPath } from '../machine.ts'
import { ask } from '../production/clients.ts'
import { ServerProcess } from '../server-process.ts'
import { temporaryFolder } from '../temporary-folder.ts'

const SOURCE = join(import.meta.dirname, '../rivals/infinispan')
const MAIN = 'InfinispanMember'
const POM = readFileSync(join(SOURCE, 'pom.xml'), 'utf8')
const CACHE = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'jackdaw-bench')
const BUILD_MS = 600_000

export const INFINISPAN_VERSION: string = /<version>(\S+)\.Final</.exec(POM)?.[1] as string

/** Returns the class path of a member. */
export async function buildInfinispan(): Promise<string> {
  const folder = join(CACHE, `infinispan-${hash('sha256', POM).slice(0, 8)}`)
  const libraries = join(folder, 'lib')
  if (!existsSync(libraries)) {
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'pom.xml'), POM)
    const fetch = ['-q', '-B', 'dependency:copy-dependencies', '-DoutputDirectory=incomplete']
    await runProgram(programPath('mvn'), fetch, BUILD_MS, { cwd: folder })
    renameSync(join(folder, 'incomplete'), libraries)
  }
  const classes = temporaryFolder('infinispan')
  const compile = ['-proc:none', '-cp', `${libraries}/*`, '-d', classes, join(SOURCE, `${MAIN}.java`)]
  await runProgram(programPath('javac'), compile, BUILD_MS)
  return `${classes}:${libraries}/*`
}

/** Starts the members one after the other, so that each joins the first. */
export async function infinispanMembers(classPath: string, count: number): Promise<ServerProcess[]> {
  const ports = await freePorts(2 * count)
  const clusterPorts = ports.splice(0, count)
  const all = clusterPorts.map((port) => `${HOST}[${port}]`).join(',')
  const members: ServerProcess[] = []
  try {
    for (const [i, port] of ports.entries()) {
      const args = ['-Xmx512m', '-cp', classPath, MAIN, HOST, String(port), String(clusterPorts[i]), all]
      const ready = (): Promise<boolean> => ask({ port }, 'PING').then(Boolean, () => false)
      const command = programPath('java')
      members.push(await ServerProcess.start({ name: 'Infinispan', command, args, port, cores: BOTH_CORES, ready }))
    }
    await ask(members[0] as ServerProcess, 'SET', 'probe', 'shared')
    for (const member of members)
      await until(async () => (await ask(member, 'GET', 'probe')).includes('shared'), 'one cluster of Infinispan')
    return members
  } catch (error) {
    for (const member of members) await member.end()
    throw error
  }
}
