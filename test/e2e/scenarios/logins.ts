/** Checks of a release that has a generated password. */
import { run } from '../command.ts'
import type { Release } from '../helm.ts'
import type { Kube } from '../kube.ts'

/** Requires a login even on the loopback, which the command line in a pod has. */
export async function requireLogin(release: Release): Promise<void> {
  const { kube } = release
  const pod = `${kube.name}-0`
  const script = `fetch('http://127.0.0.1:8080/get/a').then(({ status }) => process.stdout.write(String(status)))`
  const status = await kube.evaluate(pod, script)
  if (status !== '401') throw new Error(`a request without a login got ${status}`)
  await kube.kubectl(['exec', pod, '--', 'jackdaw', 'set', 'a', '1'])
  await release.reachable()
}

/** Requires that a rollback and an upgrade keep a password that the owner has changed. */
export async function requireKeptPassword(release: Release): Promise<void> {
  const { kube } = release
  const name = `${kube.name}-auth`
  await release.upgrade(['service.annotations.step=first'])
  const password = `${await kube.secret(name, 'password')}\nsecond\n`
  await kube.kubectl(['patch', 'secret', name, '--patch', JSON.stringify({ stringData: { password } })])
  await release.rollback()
  await release.upgrade(['service.annotations.step=second'])
  if ((await kube.secret(name, 'password')) !== password) throw new Error('Helm has changed the password')
}

export async function requireNoAccessToSecrets(kube: Kube): Promise<void> {
  const account = `--as=system:serviceaccount:${kube.namespace}:${kube.name}`
  const permissions = await kube.kubectl(['auth', 'can-i', '--list', account])
  if (/^secrets/m.test(permissions)) throw new Error(`the members have these permissions:\n${permissions}`)
}

/** Requires that neither `output` nor a revision of the release contains a generated secret. */
export async function requireNoLeak(kube: Kube, output: string): Promise<void> {
  const helm = (...args: string[]): Promise<string> => run('helm', [...args, kube.name, '--namespace', kube.namespace])
  const texts = [output]
  for (const { revision } of JSON.parse(await helm('history', '--output=json')))
    texts.push(await helm('get', 'all', `--revision=${revision}`))
  for (const secret of [await kube.secret('jackdaw-auth', 'password'), await kube.secret('jackdaw-members', 'keys')])
    if (texts.some((text) => text.includes(secret.trim()) || text.includes(btoa(secret))))
      throw new Error('Helm has printed or stored a generated secret')
}
