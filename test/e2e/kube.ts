/** Runs kubectl in the namespace of the test. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type CommandOptions, run } from './command.ts'

export const NAMESPACE = 'jackdaw-e2e'
export const MANIFEST = fileURLToPath(new URL('../../deploy.yaml', import.meta.url))
/**
 * Time limit for the deletion of pods. After an outage of the API server, a kubelet may learn of a
 * deletion only after minutes.
 */
const GONE_SECONDS = 240
const POLL_MS = 250

/** JavaScript for the HTTP headers with the password of the pod that runs it, if it has one. */
const LOGIN_OF_POD = `process.env.JACKDAW_PASSWORD_FILE ? { authorization: 'Bearer ' + fs.readFileSync(process.env.JACKDAW_PASSWORD_FILE, 'utf8').trim() } : {}`

/** The strictest Pod Security Standard. The chart must comply with it. */
const PROFILE = 'pod-security.kubernetes.io/enforce=restricted'

/** A release in one namespace, installed by the manifest or by Helm. */
export class Kube {
  readonly namespace: string
  /** Name of the StatefulSet and of the other objects. */
  readonly name: string
  /** Selects the pods of the release, without those of `helm test`. */
  readonly selector: string
  readonly #manifest: string

  constructor(image: string, namespace: string = NAMESPACE, release: string = 'jackdaw') {
    this.namespace = namespace
    this.name = release.includes('jackdaw') ? release : `${release}-jackdaw`
    this.selector = `app.kubernetes.io/name=jackdaw,app.kubernetes.io/instance=${release}`
    this.#manifest = readFileSync(MANIFEST, 'utf8').replaceAll('image: "jackdaw:dev"', `image: "${image}"`)
  }

  kubectl(args: readonly string[], options: CommandOptions = {}): Promise<string> {
    return run('kubectl', ['--namespace', this.namespace, ...args], options)
  }

  async makeNamespace(name: string): Promise<void> {
    await run('kubectl', ['create', 'namespace', name])
    await run('kubectl', ['label', 'namespace', name, PROFILE])
  }

  /**
   * Deletes the namespace, if it exists, and waits until it is gone. Its StatefulSets go first,
   * because a namespace with pods stays for half of their grace period, even if they end sooner.
   */
  async dropNamespace(name: string): Promise<void> {
    const remove = (...what: string[]) =>
      run('kubectl', ['delete', ...what, '--ignore-not-found', '--wait', `--timeout=${GONE_SECONDS}s`], {
        timeoutMs: (GONE_SECONDS + 10) * 1000,
      })
    await remove('statefulsets', '--all', '--namespace', name, '--cascade=foreground')
    await remove('namespace', name)
  }

  /** Lets the pods of `deploy.yaml` serve on a cluster that is not local. */
  async allowOpenCache(): Promise<void> {
    await this.kubectl(['create', 'configmap', 'jackdaw-open', '--from-literal=open=true'])
  }

  /** Returns the text of a key in a secret, or an empty string if the secret does not exist. */
  async secret(name: string, key: string): Promise<string> {
    const encoded = await this.kubectl([
      'get',
      'secret',
      name,
      '--ignore-not-found',
      `--output=jsonpath={.data.${key}}`,
    ])
    return Buffer.from(encoded, 'base64').toString()
  }

  /** Returns a text that differs after any change of the password or the member keys. */
  secretVersions(): Promise<string> {
    const names = [`${this.name}-auth`, `${this.name}-members`]
    const output = '--output=custom-columns=NAME:.metadata.name,VERSION:.metadata.resourceVersion'
    return this.kubectl(['get', 'secrets', ...names, '--ignore-not-found', output])
  }

  async apply(): Promise<void> {
    await this.kubectl(['apply', '--filename', '-'], { input: this.#manifest })
  }

  /** Deletes what `apply` has created, and waits until the pods are gone. */
  async remove(): Promise<void> {
    await this.kubectl(['delete', '--wait', '--filename', '-'], { input: this.#manifest, timeoutMs: 90_000 })
    await this.kubectl(['wait', '--for=delete', 'pod', '--selector', this.selector, `--timeout=${GONE_SECONDS}s`], {
      timeoutMs: (GONE_SECONDS + 5) * 1000,
    })
  }

  /** Waits until every pod has the newest revision and is ready. */
  async settled(seconds: number): Promise<void> {
    await this.kubectl(['rollout', 'status', `statefulset/${this.name}`, `--timeout=${seconds}s`], {
      timeoutMs: (seconds + 5) * 1000,
    })
  }

  async pods(): Promise<readonly string[]> {
    const names = await this.kubectl(['get', 'pods', '--selector', this.selector, '--output', 'name'])
    return names
      .trim()
      .split('\n')
      .filter(Boolean)
      .map((name) => name.replace('pod/', ''))
  }

  async addresses(): Promise<readonly string[]> {
    const output = 'jsonpath={.items[*].status.podIP}'
    return (await this.kubectl(['get', 'pods', '--selector', this.selector, '--output', output])).trim().split(' ')
  }

  async uid(pod: string): Promise<string> {
    return (await this.kubectl(['get', 'pod', pod, '--output', 'jsonpath={.metadata.uid}'])).trim()
  }

  async uids(): Promise<readonly string[]> {
    const output = 'jsonpath={.items[*].metadata.uid}'
    return (await this.kubectl(['get', 'pods', '--selector', this.selector, '--output', output])).match(/\S+/g) ?? []
  }

  /**
   * Deletes pods and waits until they are gone. `kubectl delete --wait` cannot do this: it waits
   * for ever if a new pod takes the name just before its watch begins.
   */
  async deletePods(pods: readonly string[], ...options: string[]): Promise<void> {
    const deleted = await Promise.all(pods.map((pod) => this.uid(pod)))
    await this.kubectl(['delete', 'pod', ...pods, '--wait=false', ...options])
    const giveUpAt = performance.now() + GONE_SECONDS * 1000
    while ((await this.uids()).some((uid) => deleted.includes(uid))) {
      if (performance.now() > giveUpAt) throw new Error(`${pods.join(', ')}: not gone after ${GONE_SECONDS} s`)
      await sleep(POLL_MS)
    }
  }

  async nodeOf(pod: string): Promise<string> {
    return (await this.kubectl(['get', 'pod', pod, '--output', 'jsonpath={.spec.nodeName}'])).trim()
  }

  /**
   * Restarts all pods one after the other and waits until they are ready. Throws if one was not
   * replaced.
   */
  async roll(seconds: number): Promise<void> {
    const before = await this.uids()
    await this.kubectl(['rollout', 'restart', `statefulset/${this.name}`])
    await this.settled(seconds)
    const stayed = (await this.uids()).filter((uid) => before.includes(uid))
    if (stayed.length > 0) throw new Error(`${stayed.length} pods were not replaced`)
  }

  async restarts(pod: string): Promise<number> {
    return Number(
      await this.kubectl(['get', 'pod', pod, '--output', 'jsonpath={.status.containerStatuses[0].restartCount}']),
    )
  }

  /** Runs JavaScript in a pod with the Node.js of its image, and returns the output. */
  evaluate(pod: string, script: string, options: CommandOptions = {}): Promise<string> {
    return this.kubectl(['exec', '--stdin', pod, '--container', 'jackdaw', '--', 'node', '--eval', script], options)
  }

  /** Returns the metrics of a pod in Prometheus format. */
  metrics(pod: string): Promise<string> {
    return this.evaluate(
      pod,
      `fetch('http://127.0.0.1:9090/metrics').then(async (answer) => process.stdout.write(await answer.text()))`,
    )
  }

  /** Returns the readiness of a pod with its reason. */
  async readiness(pod: string): Promise<{ readonly status: number; readonly body: string }> {
    const url = 'http://127.0.0.1:9090/readyz'
    const script = `fetch('${url}').then(async (answer) => process.stdout.write(JSON.stringify({ status: answer.status, body: await answer.text() })))`
    return JSON.parse(await this.evaluate(pod, script))
  }

  /**
   * Reads keys from all pods at the same time, without the ingress. Returns the values of all pods
   * for each key, with `null` for a missing one. No client may write meanwhile.
   */
  async answers(keys: readonly string[]): Promise<readonly (readonly (string | null)[])[]> {
    const pods = await this.pods()
    const hosts = await this.addresses()
    const script = `
      const { keys, hosts } = JSON.parse(require('node:fs').readFileSync(0, 'utf8'))
      const read = async (host, key) => {
        const answer = await fetch('http://' + host + ':8080/get/' + encodeURIComponent(key), { signal: AbortSignal.timeout(10000) })
        const body = await answer.text()
        return answer.status === 404 ? null : answer.ok ? body : 'status ' + answer.status
      }
      const everywhere = (key) => Promise.all(hosts.map((host) => read(host, key)))
      const all = async () => {
        const values = []
        for (let i = 0; i < keys.length; i += 8) values.push(...(await Promise.all(keys.slice(i, i + 8).map(everywhere))))
        process.stdout.write(JSON.stringify(values))
      }
      all()`
    return JSON.parse(
      await this.evaluate(pods[0] ?? '', script, { input: JSON.stringify({ keys, hosts }), timeoutMs: 60_000 }),
    )
  }

  /** Writes a value through one pod, without the ingress. */
  async putKey(pod: string, key: string, value: string): Promise<void> {
    const options = `{ method: 'PUT', body: ${JSON.stringify(value)}, headers: ${LOGIN_OF_POD} }`
    const status = await this.evaluate(
      pod,
      `fetch('http://127.0.0.1:8080/v1/${encodeURIComponent(key)}', ${options}).then((answer) => process.stdout.write(String(answer.status)))`,
    )
    if (!status.startsWith('2')) throw new Error(`${pod} returned ${status} for a write`)
  }

  /** Reads and deletes a key through one pod, without the ingress. */
  takeKey(pod: string, key: string): Promise<string> {
    const url = `http://127.0.0.1:8080/v1/${encodeURIComponent(key)}`
    const script = `const headers = ${LOGIN_OF_POD}
      fetch('${url}', { headers }).then(async (answer) => { process.stdout.write(await answer.text()); await fetch('${url}', { method: 'DELETE', headers }) })`
    return this.evaluate(pod, script)
  }

  /** Returns information for the analysis of a failure. Never rejects. */
  async diagnosis(): Promise<string> {
    const attempt = (args: readonly string[]) => this.kubectl(args).catch((error: unknown) => String(error))
    const parts = [
      await attempt(['get', 'pods,endpointslices', '--output', 'wide']),
      await attempt(['get', 'events', '--sort-by=.lastTimestamp']),
    ]
    const pods = (await attempt(['get', 'pods', '--output', 'jsonpath={.items[*].metadata.name}'])).split(' ')
    for (const pod of pods) {
      parts.push(
        `--- ${pod}`,
        await attempt(['logs', pod, '--tail=60']),
        await attempt(['logs', pod, '--previous', '--tail=30']),
      )
    }
    return parts.join('\n')
  }
}

/**
 * Returns the sum of a metric's samples whose labels contain `labels`, or `null` if there are none.
 */
export function metricOf(metrics: string, name: string, labels: string = ''): number | null {
  const samples = metrics.split('\n').filter((line) => new RegExp(`^${name}[{ ]`).test(line) && line.includes(labels))
  return samples.length === 0 ? null : samples.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' '))), 0)
}
