/**
 * Lock-out check: stops a rolling update at its first pod if it introduces a password that no chart
 * value has asked for. That happens if `auth.enabled=false` is dropped from the values of an open
 * release. `helm upgrade` makes this check itself, but `helm template` and Argo CD cannot.
 *
 * The pod compares itself with a ready pod, and with the template that the update replaces. A
 * failure ends the start, and Kubernetes starts the pod again.
 */
import { stat, writeFile } from 'node:fs/promises'
import type { Options } from '../config/index.ts'
import type { ApiFailure, ApiPage, ApiSource } from '../discovery/api-source.ts'
import type { Clock } from '../lib/clock.ts'

const CALL_TIMEOUT_MS = 5000

export type LockOutOptions = Pick<
  Options,
  'kubernetesNamespace' | 'kubernetesStatefulSet' | 'kubernetesPasswordSecret' | 'lockOutCheckFile' | 'name'
>

/** The fields of a pod template that are used. */
interface PodSpec {
  readonly volumes?: readonly { readonly secret?: { readonly secretName?: string } }[]
}

interface Pod {
  readonly metadata?: { readonly deletionTimestamp?: string }
  readonly spec?: PodSpec
  readonly status?: { readonly conditions?: readonly { readonly type?: string; readonly status?: string }[] }
}

/**
 * Rejects if the password would lock out the clients of the earlier pods, or if the API does not
 * respond. After one success, a restart of the pod does not call `openApi`.
 */
export async function checkLockOut(
  options: LockOutOptions,
  clock: Clock,
  openApi: () => Promise<ApiSource>,
): Promise<void> {
  const { kubernetesPasswordSecret: secret, lockOutCheckFile: checkFile } = options
  if (secret === null || checkFile === null || (await stat(checkFile).catch(() => null)) !== null) return
  const api = new NamespaceApi(await openApi(), options.kubernetesNamespace ?? '', clock)
  const statefulSet = options.kubernetesStatefulSet ?? ''
  // A single pod has no neighbour, and a StatefulSet that was created again has no earlier
  // template.
  const neighbour = await api.readyPod(`${statefulSet}-${options.name === `${statefulSet}-0` ? 1 : 0}`)
  const earlier = [neighbour, await api.currentTemplate(statefulSet)].filter((spec) => spec !== null)
  if (!earlier.every((spec) => mounts(spec, secret))) throw lockOut(secret)
  await writeFile(checkFile, '')
}

function mounts({ volumes = [] }: PodSpec, secret: string): boolean {
  return volumes.some((volume) => volume.secret?.secretName === secret)
}

function lockOut(secret: string): Error {
  return new Error(
    `the earlier pods do not require the password in the secret ${secret}, so this update would lock out their clients, and stops here. ` +
      'To keep the cache open, set the chart value auth.enabled=false. To require the password, give it to the clients first ' +
      '("Turn on logins without downtime" in docs/guides/users.md), and then set auth.enabled=true',
  )
}

/** The requests for the objects of one namespace. Each rejects with the API server's message. */
class NamespaceApi {
  readonly #source: ApiSource
  readonly #namespace: string
  readonly #clock: Clock

  constructor(source: ApiSource, namespace: string, clock: Clock) {
    this.#source = source
    this.#namespace = namespace
    this.#clock = clock
  }

  /** Returns the spec of a pod, or `null` unless it is ready and stays. */
  async readyPod(name: string): Promise<PodSpec | null> {
    const { metadata, spec = null, status } = (await this.#read<Pod>('api/v1', 'pods', name)) ?? {}
    const isReady = status?.conditions?.some((one) => one.type === 'Ready' && one.status === 'True') === true
    return isReady && metadata?.deletionTimestamp === undefined ? spec : null
  }

  /**
   * Returns the pod template that a rolling update replaces, or the only one if there is no update.
   * Returns `null` if the StatefulSet has no status yet.
   */
  async currentTemplate(statefulSet: string): Promise<PodSpec | null> {
    const set = await this.#read<{ status?: { currentRevision?: string } }>('apis/apps/v1', 'statefulsets', statefulSet)
    const name = set?.status?.currentRevision
    if (name === undefined) return null
    type Revision = { data?: { spec?: { template?: { spec?: PodSpec } } } }
    const revision = await this.#read<Revision>('apis/apps/v1', 'controllerrevisions', name)
    return revision?.data?.spec?.template?.spec ?? null
  }

  async #read<T>(group: string, resource: string, name: string): Promise<T | undefined> {
    const path = `/${group}/namespaces/${this.#namespace}/${resource}`
    const result = await new Promise<ApiPage | ApiFailure>((resolve) => {
      const end = (outcome: ApiPage | ApiFailure): void => {
        timer.cancel()
        call.abort()
        resolve(outcome)
      }
      const timer = this.#clock.after(CALL_TIMEOUT_MS, () => end({ status: 0, message: 'no response in time' }))
      const call = this.#source.list({ path, fieldSelector: `metadata.name=${name}` }, 1, '', end)
    })
    if ('status' in result) throw new Error(`cannot read ${resource}/${name} from Kubernetes: ${result.message}`)
    return result.items[0] as T | undefined
  }
}
