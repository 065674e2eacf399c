/**
 * Settings of the Kubernetes test from the environment. KUBECONFIG, kubectl, helm and fortio are
 * always required. Operations that need access to the nodes are commands.
 */
export interface Settings {
  /** The tested image, which must be on the nodes. */
  readonly image: string
  /** The ingress as this process reaches it, with a slash at the end. */
  readonly ingressUrl: string
  /** The ingress as fortio reaches it. */
  readonly loadUrl: string
  /** Shell command before fortio's own command, to run fortio elsewhere. May be empty. */
  readonly loadPrefix: string
  /**
   * Shell command that kills the processes of a pod with SIGKILL. The name of the pod is appended.
   * `null`: the pod is deleted by force instead.
   */
  readonly kill: string | null
  /**
   * Shell command for the API server, to which `stop` or `start` is appended. `null`: the scenario
   * does not run.
   */
  readonly api: string | null
  /** Duration of the outage. */
  readonly apiAwaySeconds: number
  /**
   * Shell command for a node. Its name and `crash`, `start`, `cut` or `join` are appended. `null`:
   * the scenarios do not run.
   */
  readonly node: string | null
  /**
   * Shell command for the kubelet of a node. The name of the node and `pause` or `resume` are
   * appended. `null`: the scale to zero is not tested.
   */
  readonly kubelet: string | null
  /**
   * The tested image with the next feature level, which must be on the nodes. `null`: the upgrade
   * to it is not tested.
   */
  readonly nextImage: string | null
  /**
   * The image of the previous release, which must be on the nodes, and the folder of its chart.
   * `null`: the upgrade from it is not tested.
   */
  readonly previous: { readonly image: string; readonly chart: string } | null
  /**
   * Shell command that prints the paths of custom resource definitions for optional objects of the
   * chart. `null`: these are not validated.
   */
  readonly definitions: string | null
  /**
   * Shell command that starts the metrics API, or `true` if the cluster has it, as k3d does.
   * `null`: the autoscaler is not tested.
   */
  readonly metrics: string | null
  /** A storage class for volumes of 2 GiB. `null`: pods with volumes are not tested. */
  readonly storageClass: string | null
  /** Whether long scenarios also run. */
  readonly full: boolean
  /** Duration of the load for each rolling update. */
  readonly rollSeconds: number
  /**
   * Runs only scenarios whose names contain one of these words, and those that they depend on.
   * Empty: all.
   */
  readonly only: readonly string[]
  /** A file for the report as JSON. `null`: none. */
  readonly reportPath: string | null
}

export function readSettings(env: NodeJS.ProcessEnv, args: readonly string[]): Settings {
  const text = (name: string) => env[name]?.trim() || null
  const ingressUrl = text('E2E_INGRESS_URL') ?? 'http://localhost:8080/'
  const full = args.includes('--full')
  const [image, chart] = [text('E2E_PREVIOUS_IMAGE'), text('E2E_PREVIOUS_CHART')]
  return {
    image: text('E2E_IMAGE') ?? 'jackdaw:dev',
    ingressUrl,
    loadUrl: text('E2E_CLIENT_URL') ?? ingressUrl,
    loadPrefix: text('E2E_CLIENT') ?? '',
    kill: text('E2E_KILL'),
    api: text('E2E_API'),
    apiAwaySeconds: Number(text('E2E_API_AWAY_SECONDS') ?? 300),
    node: text('E2E_NODE'),
    kubelet: text('E2E_KUBELET'),
    nextImage: text('E2E_NEXT_IMAGE'),
    previous: image === null || chart === null ? null : { image, chart },
    definitions: text('E2E_DEFINITIONS'),
    metrics: text('E2E_METRICS'),
    storageClass: text('E2E_STORAGE_CLASS'),
    full,
    rollSeconds: Number(text('E2E_ROLL_SECONDS') ?? 180),
    only: (text('E2E_ONLY') ?? '').split(','),
    reportPath: text('E2E_REPORT'),
  }
}
