/**
 * Creates the secrets with the member key and the password, unless they exist. It cannot read or
 * change a secret: it only sends new ones, and the API server refuses a name that is taken.
 *
 * The script must not contain a dollar sign before a parenthesis, which Kubernetes would replace as
 * a variable.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'

const { ACCOUNT, KEYS_SECRET, PASSWORD_SECRET, METADATA, MEMBER_SELECTOR } = process.env
const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
const [ca, token, namespace] = ['ca.crt', 'token', 'namespace'].map((file) => readFileSync(`${ACCOUNT}/${file}`, 'utf8'))

try {
  if (KEYS_SECRET) await create(KEYS_SECRET, { keys: `${randomBytes(32).toString('base64')}\n` }, null)
  if (PASSWORD_SECRET) await create(PASSWORD_SECRET, { password: randomBytes(16).toString('hex') }, await podWith(PASSWORD_SECRET))
} catch (error) {
  console.error(error.message)
  process.exit(1)
}

/** If `pod` uses an earlier password, a dry run only checks that the secret still exists. */
async function create(name, stringData, pod) {
  const secret = { metadata: { ...JSON.parse(METADATA), name }, stringData }
  const { status, body } = await call(pod ? 'secrets?dryRun=All' : 'secrets', secret)
  if (body.reason === 'AlreadyExists') return console.log(`the secret ${name} exists`)
  if (status !== 201) throw new Error(`cannot create the secret ${name}: ${body.message}`)
  if (pod) throw new Error(`the secret ${name} is gone, and a new password would lock out the clients. Create the secret again, with the password in /etc/jackdaw/auth/password of ${pod}`)
  console.log(`created the secret ${name}`)
}

/** Returns a member that has started with the secret. Pods that wait for it are pending. */
async function podWith(name) {
  const { status, body } = await call(`pods?${new URLSearchParams({ labelSelector: MEMBER_SELECTOR, fieldSelector: 'status.phase=Running' })}`)
  if (status !== 200) throw new Error(`cannot list the pods: ${body.message}`)
  return body.items.find(({ spec }) => spec.volumes?.some(({ secret }) => secret?.secretName === name))?.metadata.name
}

async function call(path, object) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const options = { host, port, ca, headers, method: object ? 'POST' : 'GET', signal: AbortSignal.timeout(30_000) }
  const sent = request({ ...options, path: `/api/v1/namespaces/${namespace}/${path}` }).end(JSON.stringify(object))
  const [response] = await once(sent, 'response').catch((error) => {
    throw new Error(`cannot reach the Kubernetes API: ${error.message}`)
  })
  // The error of the parser would quote the response, which can contain the secret.
  return { status: response.statusCode, body: await json(response).catch(() => ({ message: `status ${response.statusCode}` })) }
}
