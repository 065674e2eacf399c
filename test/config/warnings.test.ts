import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Machine } from '../../src/config/machine.ts'
import { readOptions } from '../../src/config/options.ts'
import { configWarnings } from '../../src/config/warnings.ts'

const test = suite('warnings')
const MIB = 2 ** 20

function advice(
  limits: Partial<Machine>,
  argv: readonly string[] = [],
  env: Readonly<Record<string, string>> = {},
): string[] {
  const machine: Machine = {
    hostname: 'jackdaw-0',
    addresses: ['10.0.0.7'],
    memoryLimitBytes: null,
    cpuLimit: null,
    openFilesLimit: null,
    ...limits,
  }
  return configWarnings(readOptions(argv, env, machine), machine, env)
}

test('a container with enough memory, or without limits, has no warnings', () => {
  assert.equal(advice({}), [])
  assert.equal(advice({ memoryLimitBytes: 512 * MIB, cpuLimit: 0.5 }), [])
})

test('a memory limit that is too close to maxMemoryBytes is a warning with both numbers', () => {
  const [sentence, ...more] = advice({ memoryLimitBytes: 1024 * MIB }, ['--max-memory-bytes', '900MiB'])
  assert.match(sentence as string, `maxMemoryBytes is ${900 * MIB} of the ${1024 * MIB} bytes`)
  assert.equal(more, [])
  assert.is(advice({ memoryLimitBytes: 256 * MIB }).length, 1)
})

test('a low CPU limit is a warning', () => {
  assert.match(advice({ cpuLimit: 0.2 })[0] as string, 'the CPU limit is 0.2, below 0.5')
})

test('a limit of open files that reduces maxClients is a warning', () => {
  assert.equal(advice({ openFilesLimit: 300 }), [
    'maxClients is 11: the open file limit, which is 300, allows no more (ulimit -n)',
  ])
  assert.equal(advice({ openFilesLimit: 1_048_576 }), [])
  assert.equal(advice({ openFilesLimit: 20_000 }), [])
  assert.match(advice({ openFilesLimit: 20_000 }, ['--host=*']).join(), 'ulimit')
})

test('a member that serves any client without a password is a warning', () => {
  const opened = ['--host=*', '--member-keys=MDEyMzQ1Njc4OWFiY2RlZg==', '--protected-mode=off']
  assert.match(advice({}, opened)[0] as string, 'no password is set and protected mode is off')
  assert.equal(advice({}, [...opened, '--password-file=/x']), [])
  assert.equal(advice({}, ['--protected-mode=off']), [])
})

test('a member that others must reach, but that listens on this machine only, is a warning', () => {
  const sentence = /members on other machines cannot reach this one: start with --host='\*'/
  const others = ['--seeds', 'a=10.0.0.8:7946,b=127.0.0.1:7946']
  assert.match(advice({}, others)[0] as string, sentence)
  assert.match(advice({}, ['--discovery=dns', '--dns-name=jackdaw'])[0] as string, sentence)
  assert.equal(advice({}, [...others, '--host=*', '--member-keys-file=/keys']), [])
  assert.equal(advice({}, ['--seeds', 'a=127.0.0.1:7946,b=[::1]:7946,c=localhost:7946']), [])
})

test('ports for members that other machines reach without a member key are a warning', () => {
  assert.equal(advice({}, ['--host=*']), [], 'protected mode closes them')
  assert.match(
    advice({}, ['--host=*', '--protected-mode=off'])[0] as string,
    /^ports 7946 and 7947 accept any member.*JACKDAW_MEMBER_KEYS/,
  )
})

test('required client certificates count as a login, except at a port without TLS', () => {
  const files = ['--tls-ca-file=a', '--tls-cert-file=b', '--tls-key-file=c']
  const flags = ['--host=*', '--protected-mode=off', '--tls-clients=require', ...files]
  assert.equal(advice({}, flags), [])
  assert.match(advice({}, [...flags, '--http-tls=allow']).join(), /^no password is set/)
})

test('an unknown variable is a warning, except those of Kubernetes and of the command line', () => {
  const env = {
    JACKDAW_MAX_MEMORY_BYTE: '5',
    JACKDAW_MAX_MEMORY_BYTES: '512MiB',
    JACKDAW_HTPP_PORT: '80',
    JACKDAW_ADDRESSES: 'a:6379',
    JACKDAW_SERVICE_HOST: '10.1.2.3',
    JACKDAW_HEADLESS_SERVICE_PORT_HTTP: '8080',
    JACKDAW_PORT: 'tcp://10.1.2.3:80',
    JACKDAW_PORT_8080_TCP: 'tcp://10.1.2.3:8080',
    JACKDAW_PORT_8080_TCP_ADDR: '10.1.2.3',
    PATH: '/bin',
  }
  assert.equal(advice({}, [], env), [
    'unknown option JACKDAW_MAX_MEMORY_BYTE: the variable is ignored',
    'unknown option JACKDAW_HTPP_PORT: the variable is ignored',
  ])
})

test('an option that is ignored because Kubernetes has set its variable is a warning', () => {
  assert.equal(advice({}, [], { JACKDAW_GRPC_PORT: 'tcp://10.96.0.7:50051', JACKDAW_HTTP_PORT: '80' }), [
    'JACKDAW_GRPC_PORT is ignored: Kubernetes has set it for a Service. Set enableServiceLinks: false in the pod, or use --grpc-port',
  ])
})

test('`noeviction` with `partition=serve` is a warning', () => {
  assert.match(advice({}, ['--eviction-policy=noeviction', '--partition=serve']).join(), 'loses keys')
  assert.equal(advice({}, ['--eviction-policy=noeviction']), [])
})

test.run()
