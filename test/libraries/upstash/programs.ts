/**
 * How to install and test the clients of Upstash, for `test:libraries` and `test:e2e`. They have
 * their own lock files, so that the Kubernetes test need not install all other libraries. The
 * commands run in a folder that contains a copy of this one.
 */
export type Command = readonly [program: string, ...args: string[]]

interface Programs {
  readonly install: readonly [Command, ...Command[]]
  readonly tests: Command
}

export const UPSTASH_FOR_NODE: Programs = {
  install: [['npm', 'ci', '--prefix', 'upstash', '--no-audit', '--no-fund', '--loglevel=error']],
  tests: [process.execPath, '--test-reporter=tap', 'upstash/clients.test.mjs'],
}

export const UPSTASH_FOR_PYTHON: Programs = {
  install: [
    ['python3', '-m', 'venv', '--clear', 'upstash/venv'],
    ['upstash/venv/bin/python', '-m', 'pip', 'install', '--quiet', '--requirement', 'upstash/requirements.txt'],
  ],
  tests: ['upstash/venv/bin/python', 'upstash/clients_test.py'],
}

/** The environment from which the clients take their address. Without users, any token works. */
export function upstashVariables(url: string): NodeJS.ProcessEnv {
  return { UPSTASH_REDIS_REST_URL: url, UPSTASH_REDIS_REST_TOKEN: 'token' }
}
