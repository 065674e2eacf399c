/**
 * Pod secrets: creates the Secrets with the member keys and the password, if they do not exist.
 *
 * A rendered manifest cannot contain them: each apply or sync would replace a random value, and an
 * empty Secret would erase a value that was set with `kubectl apply`. So they are part of no
 * manifest, and the first pod creates them. It uses server-side apply, because a Role can limit
 * that kind of creation to one name. If pods race, the API server rejects all values but the first.
 *
 * The kubelet mounts a new Secret up to two minutes later. Until then, the value from the API
 * stands in for the file. A failure ends the start, and Kubernetes starts the pod again.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { stat, writeFile } from 'node:fs/promises'
import type { Options } from '../config/index.ts'
import type { ApiCall, ApiFailure, ApiPage, ApiSource } from '../discovery/api-source.ts'
import type { Clock } from '../lib/clock.ts'
import type { Logger } from '../lib/logger.ts'
import { firstKeyFile } from './member-keys.ts'

const CALL_TIMEOUT_MS = 5000
const CONFLICT = 409

export type PodSecretsOptions = Pick<
  Options,
  | 'kubernetesNamespace'
  | 'kubernetesStatefulSet'
  | 'kubernetesKeysSecret'
  | 'kubernetesPasswordSecret'
  | 'memberKeysFile'
  | 'passwordFile'
  | 'lockOutCheckFile'
  | 'name'
>

export interface PodSecretsParts {
  readonly clock: Clock
  readonly logger: Logger
  /** Called only if the API is needed. */
  readonly openApi: () => Promise<ApiSource>
}

/** The contents of the files that the kubelet has not mounted yet. */
export interface StandIns {
  readonly keys?: string | undefined
  readonly password?: string | undefined
}

/** The fields of a pod template that are used. */
interface PodSpec {
  readonly containers?: readonly { readonly env?: readonly { readonly name?: string }[] }[]
  readonly volumes?: readonly { readonly secret?: { readonly secretName?: string } }[]
}

interface Pod {
  readonly metadata?: { readonly deletionTimestamp?: string }
  readonly spec?: PodSpec
  readonly status?: { readonly conditions?: readonly { readonly type?: string; readonly status?: string }[] }
}

/**
 * Creates the missing Secrets. Rejects if that fails, or if the password would lock out the clients
 * of the earlier pods. With mounted Secrets, a restart needs no API server.
 */
export async function openPodSecrets(options: PodSecretsOptions, parts: PodSecretsParts): Promise<StandIns> {
  const { kubernetesKeysSecret: keysSecret, kubernetesPasswordSecret: passwordSecret } = options
  const lacksKeys = keysSecret !== null && (await isMissing(options.memberKeysFile))
  const lacksPassword = passwordSecret !== null && (await isMissing(options.passwordFile))
  const checkFile = passwordSecret === null ? null : options.lockOutCheckFile
  const mustCheck = checkFile !== null && (await isMissing(checkFile))
  if (!lacksKeys && !lacksPassword && !mustCheck) return {}
  const api = new NamespaceApi(await parts.openApi(), options.kubernetesNamespace ?? '', parts)
  const statefulSet = options.kubernetesStatefulSet ?? ''
  // A single pod has no neighbour, and a StatefulSet that was created again has no earlier
  // template.
  const neighbour = await api.readyPod(`${statefulSet}-${options.name === `${statefulSet}-0` ? 1 : 0}`)
  const earlier = [neighbour, await api.currentTemplate(statefulSet)].filter((spec) => spec !== null)
  if (mustCheck) {
    if (!earlier.every((spec) => mounts(spec, passwordSecret))) throw lockOut(passwordSecret)
    await writeFile(checkFile, '')
  }
  const newKeys = (): string => firstKeyFile(randomBytes(32), earlier.every(waitsForKeys) ? null : parts.clock.wallMs())
  const newPassword = (): string => {
    if (neighbour !== null && mounts(neighbour, passwordSecret))
      throw new Error(`the secret ${passwordSecret} is gone: create it again, with the password that the clients use`)
    return randomBytes(16).toString('hex')
  }
  return {
    keys: lacksKeys ? await api.secretValue(keysSecret, 'keys', newKeys) : undefined,
    password: lacksPassword ? await api.secretValue(passwordSecret, 'password', newPassword) : undefined,
  }
}

async function isMissing(path: string | null): Promise<boolean> {
  return (await stat(path ?? '').catch(() => null)) === null
}

function mounts({ volumes = [] }: PodSpec, secret: string | null): boolean {
  return volumes.some((volume) => volume.secret?.secretName === secret)
}

/** Whether the pods of a template never run without member keys. */
function waitsForKeys({ containers = [] }: PodSpec): boolean {
  return containers.some(({ env = [] }) => env.some(({ name }) => name === 'JACKDAW_KUBERNETES_KEYS_SECRET'))
}

function lockOut(secret: string | null): Error {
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
  readonly #parts: PodSecretsParts

  constructor(source: ApiSource, namespace: string, parts: PodSecretsParts) {
    this.#source = source
    this.#namespace = namespace
    this.#parts = parts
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

  /**
   * Returns the value of a key in a Secret. If it has none, stores the result of `create` first.
   */
  async secretValue(name: string, key: string, create: () => string): Promise<string> {
    const read = async (): Promise<string> => {
      const secret = await this.#read<{ data?: Record<string, string> }>('api/v1', 'secrets', name)
      return Buffer.from(secret?.data?.[key] ?? '', 'base64').toString()
    }
    const found = await read()
    if (found !== '') return found
    const data = { [key]: Buffer.from(create()).toString('base64') }
    const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name }, data }
    // A manager may overwrite its own fields, so each attempt has a manager of its own.
    const manager = `jackdaw-${randomUUID()}`
    const path = `${this.#path('api/v1', 'secrets')}/${name}`
    const failure = await this.#call<null>((done) => this.#source.apply(path, secret, manager, done))
    if (failure === null) this.#parts.logger.info({ secret: name }, 'secret created')
    else if (failure.status !== CONFLICT) throw new Error(`cannot create the secret ${name}: ${failure.message}`)
    const stored = await read()
    if (stored === '') throw new Error(`${key} in the secret ${name} is empty: set it, or delete the secret`)
    return stored
  }

  async #read<T>(group: string, resource: string, name: string): Promise<T | undefined> {
    const collection = { path: this.#path(group, resource), fieldSelector: `metadata.name=${name}` }
    const result = await this.#call<ApiPage>((done) => this.#source.list(collection, 1, '', done))
    if ('status' in result) throw new Error(`cannot read ${resource}/${name} from Kubernetes: ${result.message}`)
    return result.items[0] as T | undefined
  }

  #path(group: string, resource: string): string {
    return `/${group}/namespaces/${this.#namespace}/${resource}`
  }

  #call<T>(start: (done: (result: T | ApiFailure) => void) => ApiCall): Promise<T | ApiFailure> {
    return new Promise((resolve) => {
      const end = (result: T | ApiFailure): void => {
        timer.cancel()
        call.abort()
        resolve(result)
      }
      const timer = this.#parts.clock.after(CALL_TIMEOUT_MS, () => end({ status: 0, message: 'no response in time' }))
      const call = start(end)
    })
  }
}
