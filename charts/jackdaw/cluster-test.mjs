/**
 * The script of `helm test`. It checks that every pod sees all members, and that a key that was
 * written to one pod is readable on every pod over HTTP and RESP, unless they are off. It prints
 * the results, and exits with 1 if a check fails. A node that must not fail is only a warning.
 *
 * MEMBERS is a DNS name with the addresses of all pods, including those that are not ready, or a
 * comma-separated list of names. The script counts the pods by DNS, because `kubectl scale` and an
 * autoscaler may have changed their number. It retries for WITHIN_MS, because DNS caches may still
 * contain deleted pods.
 *
 * The script must not contain a dollar sign before a parenthesis, which Kubernetes would replace as
 * a variable.
 */
import { execFile } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

const { MEMBERS = '', CLI = '', PROTOCOLS = 'http,resp', WITHIN_MS = '60000', HTTP_SCHEME = 'http', RESP_SCHEME = '', CLIENT_CERTIFICATES = 'none', LOGIN = '', JACKDAW_PASSWORD = '' } = process.env
const run = promisify(execFile)
const clients = [
  {
    name: 'HTTP',
    set: (host, key, value) => text(`${HTTP_SCHEME}://${host}:8080/set?ttl=60`, { method: 'POST', body: JSON.stringify({ [key]: value }) }),
    get: async (host, key) => JSON.parse(await text(`${HTTP_SCHEME}://${host}:8080/get/${key}`)),
  },
  {
    name: 'RESP',
    set: (host, key, value) => commandLine(host, 'set', '--ttl=60', key, value),
    get: (host, key) => commandLine(host, 'get', key),
  },
].filter(({ name }) => PROTOCOLS.includes(name.toLowerCase()))

try {
  const hosts = await waitForMembers()
  await warnOfNodes(hosts[0])
  if (CLIENT_CERTIFICATES === 'require') console.log('no entries were written: this test has no client certificate')
  else if (LOGIN === 'required') console.log('no entries were written: this test has no login')
  else if (clients.length === 0) console.log('no entries were written: HTTP and RESP are off')
  else await checkValue(hosts)
} catch (error) {
  console.error(error.message)
  process.exit(1)
}

/** Waits until every member sees all others, and returns their hosts. */
async function waitForMembers() {
  const giveUpAt = performance.now() + Number(WITHIN_MS)
  for (;;) {
    try {
      const found = await Promise.all(MEMBERS.split(',').map((name) => lookup(name, { all: true })))
      const hosts = [...new Set(found.flat().map(({ address, family }) => (family === 6 ? `[${address}]` : address)))].sort()
      for (const host of hosts) {
        const metrics = await text(`http://${host}:9090/metrics`)
        const alive = Number(/^jackdaw_members\{state="alive"\} (\d+)$/m.exec(metrics)?.[1])
        if (alive !== hosts.length) throw new Error(`${host} sees ${alive} live members, but there are ${hosts.length} pods: ${hosts.join(', ')}`)
      }
      console.log(`each of ${hosts.join(', ')} sees ${hosts.length} live members`)
      return hosts
    } catch (error) {
      if (performance.now() > giveUpAt) throw error
      await sleep(1000)
    }
  }
}

/** Prints the console's warning for each node whose loss would lose keys or stop writes. */
async function warnOfNodes(host) {
  const metrics = await text(`http://${host}:9090/metrics`)
  for (const [, node, effect] of metrics.matchAll(/^jackdaw_node_loss_risk\{node_name="(.+?)",effect="(\w+)"/gm))
    console.log(`WARNING: The loss of node ${node} would ${effect === 'keys' ? 'lose keys' : 'stop writes'}. See docs/operating/runbooks/cluster.md#jackdawnodelossrisk`)
}

/** Writes a key to the first member and reads it from all. */
async function checkValue(hosts) {
  const key = `helm-test-${Date.now()}`
  const value = `written to ${hosts[0]}`
  await clients[0].set(hosts[0], key, value)
  // With the profile read-heavy, a pod may show a write a second late.
  await sleep(1000)
  for (const host of hosts) {
    for (const { name, get } of clients) {
      const read = await get(host, key)
      if (read !== value) throw new Error(`${host} returned ${JSON.stringify(read)} over ${name} instead of ${JSON.stringify(value)}`)
    }
    console.log(`${host} returned the value over ${clients.map(({ name }) => name).join(' and ')}`)
  }
}

async function commandLine(host, ...args) {
  const { stdout } = await run(process.execPath, [CLI, ...args, '--address', `${RESP_SCHEME}${host}:6379`])
  return stdout.trim()
}

async function text(url, init) {
  // The secret can have a password on each line.
  const [password] = JACKDAW_PASSWORD.trim().split(/\r?\n/)
  const headers = password === '' ? {} : { authorization: `Basic ${Buffer.from(`default:${password}`).toString('base64')}` }
  const response = await fetch(url, { ...init, headers, signal: AbortSignal.timeout(10_000) }).catch((error) => {
    throw new Error(`${url}: ${error.cause?.message ?? error.message}`)
  })
  const body = await response.text()
  if (!response.ok) throw new Error(`${url} returned ${response.status} ${body.slice(0, 200)}`)
  return body
}
