/**
 * A release of the chart. Each has its own host name at the ingress, so that several can exist at
 * the same time.
 */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { run } from './command.ts'
import { IngressClient, withLogin } from './ingress-client.ts'
import { Kube } from './kube.ts'
import type { Context } from './scenario.ts'
import type { Settings } from './settings.ts'

export const CHART = fileURLToPath(new URL('../../charts/jackdaw', import.meta.url))
const WAIT_SECONDS = 120
/** Time from readiness until the ingress sends requests. */
const INGRESS_WITHIN_MS = 20_000
const CONNECTIONS = 12
const READ_TIMEOUT_MS = 10_000

export class Release {
  readonly kube: Kube
  /** Host name at the ingress. */
  readonly host: string
  client: IngressClient
  /** `USER:PASSWORD`, if the release has a generated password. */
  login: string | undefined
  readonly #ingressUrl: string
  readonly #name: string

  constructor(settings: Settings, namespace: string, name: string = 'jackdaw') {
    this.kube = new Kube(settings.image, namespace, name)
    this.#name = name
    this.#ingressUrl = settings.ingressUrl
    this.host = `${name}.${namespace}.example.com`
    this.client = new IngressClient(settings.ingressUrl, CONNECTIONS, READ_TIMEOUT_MS, this.host)
  }

  /**
   * Installs the release and waits until all pods are ready and the ingress responds, if it is
   * enabled. `values` have the format of `--set`, and override those of `file`. The release is
   * open unless they have `auth.enabled`, for which `null` selects the default.
   */
  async install(image: string, values: readonly string[], file?: string, chart: string = CHART): Promise<void> {
    await this.#helm([
      'install',
      this.#name,
      chart,
      ...(file === undefined ? [] : ['--values', file]),
      '--set',
      `ingress.enabled=true,ingress.host=${this.host}`,
      ...setting([...imageTag(image), 'auth.enabled=false', ...values]),
      ...WAITING,
    ])
    await this.logIn()
  }

  /** Makes `client` use the generated password, if there is one. */
  async logIn(): Promise<void> {
    const password = await this.kube.secret(`${this.kube.name}-auth`, 'password')
    if (password === '') return
    this.login = `default:${password}`
    this.client.close()
    this.client = new IngressClient(withLogin(this.#ingressUrl, this.login), CONNECTIONS, READ_TIMEOUT_MS, this.host)
  }

  /** Installs the release with a values file and the image. */
  async installFile(image: string, path: string): Promise<void> {
    await this.#helm(['install', this.#name, CHART, '--values', path, ...setting(imageTag(image)), ...WAITING])
  }

  /** Upgrades the release with its earlier values, and waits for every pod. */
  async upgrade(values: readonly string[]): Promise<void> {
    await this.#helm(['upgrade', this.#name, CHART, '--reset-then-reuse-values', ...setting(values), ...WAITING])
  }

  /** Upgrades the release without waiting. */
  async beginUpgrade(values: readonly string[]): Promise<void> {
    await this.#helm(['upgrade', this.#name, CHART, '--reset-then-reuse-values', ...setting(values)])
  }

  async rollback(): Promise<void> {
    await this.#helm(['rollback', this.#name, ...WAITING])
  }

  /** Rolls the release back without waiting. */
  async beginRollback(): Promise<void> {
    await this.#helm(['rollback', this.#name])
  }

  /** Runs `helm test` and returns its output. */
  test(): Promise<string> {
    return this.#helm(['test', this.#name, '--timeout', `${WAIT_SECONDS}s`])
  }

  /** Uninstalls the release and waits until its pods are gone. */
  async uninstall(): Promise<void> {
    await this.#helm(['uninstall', this.#name, ...WAITING])
    await this.kube.kubectl(
      ['wait', '--for=delete', 'pod', '--selector', this.kube.selector, `--timeout=${WAIT_SECONDS}s`],
      {
        timeoutMs: (WAIT_SECONDS + 10) * 1000,
      },
    )
  }

  /**
   * Waits until the ingress sends requests to this release. Before that, an Ingress of another
   * release without a host may answer.
   */
  async reachable(): Promise<void> {
    const [pod = ''] = await this.kube.pods()
    const [key, value] = [`e2e-${randomUUID()}`, randomUUID()]
    await this.kube.putKey(pod, key, value)
    const giveUpAt = performance.now() + INGRESS_WITHIN_MS
    for (;;) {
      const { status, body } = await this.client.get(`v1/${key}`)
      if (status === 200 && body === value) break
      if (performance.now() > giveUpAt)
        throw new Error(`the ingress returned ${status} ${body.slice(0, 200)} for ${this.host}`)
      await sleep(250)
    }
    await this.kube.takeKey(pod, key)
  }

  #helm(args: readonly string[]): Promise<string> {
    return run('helm', [...args, '--namespace', this.kube.namespace], { timeoutMs: (WAIT_SECONDS + 10) * 1000 })
  }
}

const WAITING = ['--wait', '--timeout', `${WAIT_SECONDS}s`]

/** Returns the chart's values for an image name of `docker`. */
export function imageTag(image: string): readonly string[] {
  const [repository = '', tag = 'latest'] = image.split(/:(?=[^/]*$)/)
  return [`image.repository=${repository}`, `image.tag=${tag}`]
}

function setting(values: readonly string[]): readonly string[] {
  return values.flatMap((value) => ['--set', value])
}

/**
 * Runs `event` in a new namespace and deletes the namespace afterwards. An error contains the
 * objects of the namespace.
 */
export async function inNamespace(settings: Settings, namespace: string, event: () => Promise<void>): Promise<void> {
  const kube = new Kube(settings.image, namespace)
  await kube.dropNamespace(namespace)
  await kube.makeNamespace(namespace)
  try {
    await event()
  } catch (error) {
    throw new Error(`${(error as Error).stack}\n${await kube.diagnosis()}`)
  } finally {
    await kube.dropNamespace(namespace)
  }
}

/** Installs a release in its own namespace, runs `event`, and removes both. */
export async function withRelease(
  context: Context,
  namespace: string,
  options: {
    readonly values?: readonly string[]
    readonly file?: string
    readonly image?: string
    readonly chart?: string
  },
  event: (release: Release) => Promise<void>,
): Promise<void> {
  const { settings } = context
  await inNamespace(settings, namespace, async () => {
    const release = new Release(settings, namespace)
    try {
      await release.install(options.image ?? settings.image, options.values ?? [], options.file, options.chart)
      await release.reachable()
      await event(release)
    } finally {
      release.client.close()
    }
  })
}
