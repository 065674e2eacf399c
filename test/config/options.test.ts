/** Options from flags, variables and defaults, and the errors for invalid ones. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ConfigError, helpText, portAdvice } from '../../src/config/index.ts'
import type { Machine } from '../../src/config/machine.ts'
import { databaseBits, envOf, flagOf, OPTION_NAMES, OPTION_TABLE, type Options } from '../../src/config/option-table.ts'
import { type Environment, readOptions } from '../../src/config/options.ts'
import { describe, parseValue } from '../../src/config/value-type.ts'

const test = suite('options')
const MIB = 2 ** 20
const GIB = 2 ** 30
const MACHINE: Machine = {
  hostname: 'jackdaw-0',
  addresses: ['10.0.0.7', '10.0.0.8'],
  memoryLimitBytes: null,
  cpuLimit: null,
  openFilesLimit: null,
}

function read(argv: string[] = [], env: Environment = {}, machine: Partial<Machine> = {}): Options {
  return readOptions(argv, env, { ...MACHINE, ...machine })
}

function refusal(argv: string[], env: Environment = {}, machine: Partial<Machine> = {}): string {
  try {
    read(argv, env, machine)
  } catch (error) {
    assert.instance(error, ConfigError)
    return (error as ConfigError).message
  }
  return 'taken'
}

test('all options have defaults', () => {
  assert.equal(read(), {
    profile: 'cache',
    protocols: 'http,resp,cluster,text,grpc',
    allowedHosts: '',
    openNodes: null,
    openAnywhere: 'false',
    lockOutCheckFile: null,
    kubernetesPasswordSecret: null,
    kubernetesNode: null,
    name: 'jackdaw-0',
    clusterId: 'jackdaw',
    host: '127.0.0.1',
    advertiseHost: '127.0.0.1',
    advertiseDomain: null,
    httpPort: 8080,
    respPort: 6379,
    clusterPort: 6380,
    textPort: 31_337,
    grpcPort: 50_051,
    gossipPort: 7946,
    peerPort: 7947,
    adminPort: 9090,
    memberKeys: null,
    memberKeysFile: null,
    memberVerify: 'on',
    memberCertificates: null,
    tlsCertFile: null,
    tlsKeyFile: null,
    tlsCaFile: null,
    tlsClients: 'none',
    tls: 'off',
    httpTls: 'off',
    respTls: 'off',
    clusterTls: 'off',
    textTls: 'off',
    grpcTls: 'off',
    seeds: [],
    discovery: 'none',
    dnsName: null,
    kubernetesNamespace: null,
    kubernetesSelector: null,
    kubernetesStatefulSet: null,
    kubernetesServiceLabel: null,
    kubernetesPrimaryLabel: null,
    podUid: null,
    zone: null,
    replicas: 1,
    unshardedDatabases: 'none',
    partition: 'serve',
    startWaitMs: 30_000,
    maxAbsenceMs: 600_000,
    maxMemoryBytes: GIB,
    evictionPolicy: 'allkeys-lhd',
    evictableDatabases: 'none',
    maxKeyBytes: 8192,
    maxValueBytes: 16 * MIB,
    maxBodyBytes: 22 * MIB,
    maxInputBytes: 64 * MIB,
    maxClients: 10_000,
    outputBufferLimitBytes: 33 * MIB,
    idleTimeoutMs: 0,
    forwardTimeoutMs: 5000,
    maxStaleMs: 0,
    ack: 'local',
    notifyKeyspaceEvents: '',
    drainMs: 0,
    stopTimeoutMs: 35_000,
    aclFile: null,
    passwordFile: null,
    otherPasswordFile: null,
    password: null,
    protectedMode: 'on',
    logLevel: 'info',
    slowRequestMs: 100,
    debugCommands: 'off',
    movingAddress: null,
    dataDir: null,
    persistSync: 'everysec',
  })
})

test('a flag takes precedence over a variable, and an empty variable counts as not set', () => {
  assert.is(read([], { JACKDAW_HTTP_PORT: '81' }).httpPort, 81)
  assert.is(read(['--http-port', '82'], { JACKDAW_HTTP_PORT: '81' }).httpPort, 82)
  assert.is(read(['--http-port=82']).httpPort, 82)
  assert.is(read([], { JACKDAW_HTTP_PORT: '' }).httpPort, 8080)
  assert.is(read([], { JACKDAW_KUBERNETES_STATEFUL_SET: 'jackdaw' }).kubernetesStatefulSet, 'jackdaw')
})

test('a variable that Kubernetes has set for a Service is ignored', () => {
  const ofServices = Object.fromEntries(OPTION_NAMES.map((name) => [envOf(name), 'tcp://10.96.0.7:50051']))
  assert.equal(read([], ofServices), read())
  assert.equal(
    read([], { JACKDAW_GRPC_PORT: 'tcp://[fd00::7]:50051', JACKDAW_HTTP_PORT: '80' }),
    read(['--http-port=80']),
  )
  // Kubernetes sets other variables for a Service, whose values are plain addresses and numbers.
  assert.equal(
    OPTION_NAMES.filter((name) => /_SERVICE_(HOST|PORT)|_PORT_/.test(envOf(name))),
    [],
  )
})

test('unknown variables with our prefix are ignored', () => {
  assert.is(refusal([], { JACKDAW_SERVICE_HOST: '10.1.2.3', JACKDAW_PORT: 'tcp://10.1.2.3:80', PATH: '/bin' }), 'taken')
})

test('member keys are read, and no message contains them', () => {
  const key = Buffer.alloc(32, 1).toString('base64')
  const env = { JACKDAW_MEMBER_KEYS: ` ${key} , ${Buffer.alloc(16, 2).toString('base64')}` }
  const options = read([], env)
  assert.equal(options.memberKeys?.bytes(), [Buffer.alloc(32, 1), Buffer.alloc(16, 2)])
  assert.not.ok(JSON.stringify(options).includes(key))
  const message = refusal([], { JACKDAW_MEMBER_KEYS: 'hunter2,c2VjcmV0' })
  assert.is(
    message,
    'JACKDAW_MEMBER_KEYS must be a comma-separated list of at most 8 keys of 16 to 64 bytes in base64, but key 1 is not base64',
  )
})

test('keys come from one source, and memberVerify=off needs none', () => {
  const keys = ['--member-keys', Buffer.alloc(16).toString('base64')]
  assert.is(
    refusal([...keys, '--member-keys-file', '/keys']),
    'memberKeys and memberKeysFile are both set: set only one',
  )
  assert.is(refusal(['--member-verify', 'off']), 'taken')
  assert.is(refusal([...keys, '--member-verify', 'off']), 'taken')
  assert.is(refusal(['--member-keys-file', '/keys', '--member-verify', 'off']), 'taken')
})

test('TLS requires a certificate with its key, and client certificates a CA', () => {
  const files = ['--tls-cert-file', '/tls.crt', '--tls-key-file', '/tls.key']
  const { tls, httpTls, respTls } = read([...files, '--http-tls', 'off'])
  assert.equal([tls, httpTls, respTls], ['require', 'off', 'require'])
  assert.is(read([...files, '--tls', 'allow']).grpcTls, 'allow')
  assert.is(refusal(files.slice(2)), 'tlsCertFile and tlsKeyFile must be set together')
  assert.is(refusal(['--resp-tls', 'allow']), 'respTls is "allow", but tlsCertFile is not set')
  assert.is(refusal([...files, '--tls-clients', 'optional']), 'tlsClients is "optional", but tlsCaFile is not set')
  assert.is(refusal([...files, '--tls-ca-file', '/ca.crt']), 'tlsClients is "none", but tlsCaFile is set')
})

test('dnsName requires discovery by DNS, and vice versa', () => {
  assert.is(refusal(['--discovery', 'dns']), 'discovery is "dns", but dnsName is not set')
  assert.is(refusal(['--dns-name', 'jackdaw']), 'discovery is "none", but dnsName is set: it is for discovery "dns"')
  assert.is(
    refusal(['--discovery', 'dns', '--dns-name', '_gossip._udp.jackdaw-peers.default.svc.cluster.local']),
    'taken',
  )
  assert.match(
    refusal(['--discovery', 'dns', '--dns-name', 'jack daw']),
    /^--dns-name is "jack daw", but must be a DNS name/,
  )
})

test('sizes are in bytes or have a unit', () => {
  const cases: [text: string, bytes: number][] = [
    ['67108864', 64 * MIB],
    ['64MiB', 64 * MIB],
    ['64mb', 64 * MIB],
    ['64Mi', 64 * MIB],
    ['1gb', GIB],
    ['1.5GiB', 1.5 * GIB],
    ['65536 KiB', 64 * MIB],
  ]
  for (const [text, bytes] of cases) assert.is(read(['--max-memory-bytes', text]).maxMemoryBytes, bytes, text)
  for (const text of ['', 'x', '64M', '64 mi b', '-1', '1e9', '0x10', '1.5', '1tb']) {
    assert.match(
      refusal([`--max-memory-bytes=${text}`]),
      `--max-memory-bytes is "${text}", but must be a size from 1MiB to 1024GiB`,
    )
  }
})

test('the largest value follows the store, as far as the given options allow', () => {
  const valueMib = (...argv: string[]): number => Math.floor(read(argv).maxValueBytes / MIB)
  const stores = ['16MiB', '255MiB', '373MiB', '2GiB']
  assert.equal(
    stores.map((size) => valueMib('--max-memory-bytes', size)),
    [4, 8, 16, 32],
  )
  assert.is(valueMib('--max-input-bytes', '32MiB'), 11)
})

test("the container's memory decides about the store and the input, but not about maxClients", () => {
  const limits = (mib: number): number[] => {
    const { maxMemoryBytes, maxInputBytes, maxClients } = read([], {}, { memoryLimitBytes: mib * 2 ** 20 })
    return [Math.floor(maxMemoryBytes / 2 ** 20), Math.floor(maxInputBytes / 2 ** 20), maxClients]
  }
  assert.equal(limits(256), [64, 32, 10_000])
  assert.equal(limits(768), [372, 44, 10_000])
  assert.equal(limits(4096), [3201, 128, 10_000])
  assert.is(read(['--max-memory-bytes', '10GiB'], {}, { memoryLimitBytes: 10 * GIB }).maxMemoryBytes, 10 * GIB)
})

test('the advertised address is the listening address if that is a single one', () => {
  assert.is(read(['--host', '127.0.0.1']).advertiseHost, '127.0.0.1')
  assert.is(read(['--host', '127.0.0.9']).advertiseHost, '127.0.0.9')
  assert.is(read(['--host', 'localhost']).advertiseHost, '127.0.0.1')
  assert.is(read(['--host', '10.0.0.8']).advertiseHost, '10.0.0.8')
  assert.is(read(['--host', '::']).advertiseHost, '10.0.0.7')
  assert.is(read(['--host', '*'], {}, { addresses: [] }).advertiseHost, '127.0.0.1')
  assert.is(read(['--advertise-host', 'node.example']).advertiseHost, 'node.example')
})

test('`*` listens on IPv6 if the machine has it, and advertises IPv4 if there is an address', () => {
  const hosts = (addresses: string[], ...argv: string[]): string => {
    const { host, advertiseHost } = read(argv, { JACKDAW_HOST: '*' }, { addresses })
    return `${host} ${advertiseHost}`
  }
  assert.is(hosts(['10.0.0.7']), '0.0.0.0 10.0.0.7')
  assert.is(hosts(['10.0.0.7', 'fd00::7']), ':: 10.0.0.7')
  assert.is(hosts(['fd00::7']), ':: fd00::7')
  assert.is(hosts(['fd00::7'], '--host=0.0.0.0'), '0.0.0.0 127.0.0.1')
  assert.is(hosts(['10.0.0.7'], '--host=::1'), '::1 ::1')
})

test('each protocol server may use a quarter of the available open files', () => {
  const clients = (openFilesLimit: number | null, ...argv: string[]): number =>
    read(argv, {}, { openFilesLimit }).maxClients
  assert.is(clients(null), 10_000)
  assert.is(clients(1_048_576), 10_000)
  assert.is(clients(4096), 960)
  assert.is(clients(4096, '--max-clients=20000'), 960)
  assert.is(clients(4096, '--max-clients=100'), 100)
  assert.is(clients(100), 1)
})

test('seeds have names, and select static discovery', () => {
  const options = read(['--seeds', 'a=10.0.0.1:7946, b-2=host.example:1,c=[::1]:7946'])
  assert.is(options.discovery, 'static')
  assert.equal(options.seeds, [
    { name: 'a', address: '10.0.0.1:7946' },
    { name: 'b-2', address: 'host.example:1' },
    { name: 'c', address: '[::1]:7946' },
  ])
  for (const entry of ['a', 'a=', 'a=b', 'a=b:0', 'a=b:65536', '=b:1', 'a=b:1,', 'a b=c:1', 'a=::1:7946']) {
    assert.match(refusal(['--seeds', entry]), /^--seeds has the entry ".*", but must be /, entry)
  }
  assert.match(refusal(['--seeds', 'a=b:1,a=c:1']), '--seeds names the member "a" twice')
  assert.match(
    refusal(['--seeds', Array.from({ length: 257 }, (_, i) => `n${i}=h:1`).join()]),
    '--seeds has 257 entries',
  )
})

test('an invalid value is rejected with the option, the value and the limit', () => {
  const cases: [argv: string[], sentence: string | RegExp][] = [
    [['--nonsense', '1'], 'unknown option --nonsense'],
    [['--nonsense=1'], 'unknown option --nonsense'],
    [['--max-memory', '1gb'], 'did you mean --max-memory-bytes?'],
    [['--max', '1'], 'unknown option --max; --help'],
    [['-p', '1'], 'unknown option -p'],
    [['8080'], '"8080" is not an option'],
    [['--http-port'], '--http-port needs a value'],
    [['--http-port', '1', '--http-port', '2'], '--http-port is given twice'],
    [['--http-port', '65536'], '--http-port is "65536", but must be a whole number from 0 to 65535'],
    [['--http-port', '-1'], '--http-port is "-1"'],
    [['--http-port', '80.5'], '--http-port is "80.5"'],
    [['--http-port', '8o'], '--http-port is "8o"'],
    [['--http-port', ''], '--http-port is ""'],
    [['--replicas', '6'], '--replicas is "6", but must be a whole number from 0 to 5, or all'],
    [['--max-key-bytes', '0'], '--max-key-bytes is "0", but must be a whole number from 1 to 65535'],
    [['--forward-timeout-ms', '5s'], '--forward-timeout-ms is "5s", but must be a whole number from 100 to 60000 (ms)'],
    [
      ['--eviction-policy', 'lru'],
      '--eviction-policy is "lru", but must be one of allkeys-lhd, allkeys-lru, allkeys-lfu, volatile-lru, volatile-lfu, volatile-ttl, noeviction',
    ],
    [['--log-level', 'INFO'], '--log-level is "INFO", but must be one of debug, info, warn, error, silent'],
    [['--name', '-x'], '--name is "-x", but must be a name'],
    [['--name', 'x'.repeat(254)], '..."'],
    [['--cluster-id', 'a b'], '--cluster-id is "a b"'],
  ]
  for (const [argv, sentence] of cases) assert.match(refusal(argv), sentence)
  assert.match(refusal([], { JACKDAW_DRAIN_MS: 'soon' }), 'JACKDAW_DRAIN_MS is "soon"')
  assert.match(refusal([], {}, { hostname: 'bad name' }), 'the default of --name is "bad name"')
})

test('the name of a pod names its StatefulSet, whatever the variable says', () => {
  const pod = [
    '--discovery=kubernetes',
    '--kubernetes-namespace=n',
    '--kubernetes-selector=a=b',
    '--name=eu-1-cache-12',
  ]
  for (const env of [{}, { JACKDAW_KUBERNETES_STATEFUL_SET: 'jackdaw' }])
    assert.is(read(pod, env).kubernetesStatefulSet, 'eu-1-cache')
})

test('contradicting options are rejected', () => {
  const kubernetes = [
    '--discovery',
    'kubernetes',
    '--kubernetes-namespace',
    'n',
    '--kubernetes-selector',
    'app=jackdaw',
  ]
  const cases: [argv: string[], sentence: string][] = [
    [['--ack', 'replica', '--replicas', '0'], 'ack is "replica", but replicas is 0'],
    [['--evictable-databases=1'], 'evictableDatabases is set, but evictionPolicy is "allkeys-lhd"'],
    [['--profile=store', '--evictable-databases=1', '--eviction-policy=volatile-lru'], 'evicts from all databases'],
    [['--discovery', 'static'], 'discovery is "static", but seeds is empty'],
    [['--discovery', 'none', '--seeds', 'a=b:1'], 'discovery is "none", but seeds has 1'],
    [['--discovery', 'kubernetes'], 'kubernetesNamespace is not set'],
    [[...kubernetes, '--name=cache'], 'kubernetesStatefulSet is not set'],
    [['--kubernetes-service-label=serves'], 'kubernetesServiceLabel is set'],
    [['--moving-address=jackdaw:70000'], 'its port must be from 1 to 65535'],
    [['--kubernetes-primary-label=leads'], 'kubernetesPrimaryLabel is set'],
    [
      ['--max-value-bytes', '17MiB'],
      'maxBodyBytes is 23068672, but a value of maxValueBytes, which is 17825792, must fit into it as base64',
    ],
    [
      ['--output-buffer-limit-bytes', '2MiB', '--max-value-bytes', '1MiB'],
      'outputBufferLimitBytes is 2097152, but must be at least 2359296: twice maxValueBytes, which is 1048576, and 262144',
    ],
    [
      ['--max-input-bytes', '16MiB'],
      'maxInputBytes is 16777216, but must hold two requests of maxBodyBytes, which is 16777216',
    ],
    [
      ['--max-memory-bytes', '3MiB', '--max-value-bytes', '1MiB'],
      'maxValueBytes is 1048576, but must not be above a quarter of maxMemoryBytes, which is 3145728',
    ],
    [
      ['--seeds=a=b:1', '--stop-timeout-ms', '10999'],
      'stopTimeoutMs is 10999, but must be 6000 or more above drainMs, which is 5000',
    ],
    [['--peer-port', '8080'], 'httpPort and peerPort are both 8080'],
    [['--advertise-host', '0.0.0.0'], 'advertiseHost is "0.0.0.0"'],
  ]
  for (const [argv, sentence] of cases) assert.match(refusal(argv), sentence)
  assert.match(
    refusal(['--max-memory-bytes', '2GiB'], {}, { memoryLimitBytes: GIB }),
    'the container may use 1073741824 bytes',
  )
  assert.match(
    refusal([...kubernetes, '--kubernetes-stateful-set', 's', '--host=*'], {}, { addresses: [] }),
    'advertiseHost is not set',
  )
  assert.is(refusal([...kubernetes, '--kubernetes-stateful-set', 's']), 'taken')
  assert.is(refusal(['--http-port', '0', '--gossip-port', '0', '--peer-port', '0', '--admin-port', '0']), 'taken')
})

test('the help text has the variable, type, default and description of every option', () => {
  const text = helpText()
  for (const name of OPTION_NAMES) {
    const row = OPTION_TABLE[name]
    for (const part of [flagOf(name), envOf(name), row.doc, describe(row.type), row.higher ?? '', row.lower ?? '']) {
      assert.ok(text.includes(part), `${name}: ${part}`)
    }
  }
  assert.match(text, 'Default: 16MiB.')
  assert.match(text, 'Default: 85 % of the container limit')
})

test('the defaults are within the limits', () => {
  for (const name of OPTION_NAMES) {
    const { type, fallback } = OPTION_TABLE[name]
    if (type.kind === 'integer' || type.kind === 'size') {
      const value = typeof fallback === 'number' ? fallback : read()[name]
      assert.ok(Number(value) >= type.min && Number(value) <= type.max, name)
    }
    if (type.kind === 'choice' && typeof fallback === 'string')
      assert.ok((type.values as readonly string[]).includes(fallback), name)
  }
})

test('`--replicas=all` has no limit', () => {
  assert.is(read(['--replicas=all']).replicas, Number.POSITIVE_INFINITY)
})

test('the databases that are not sharded are a list, all or none', () => {
  assert.equal(['none', 'all', '0', '15,1,1'].map(databaseBits), [0, 0xffff, 1, 0x8002])
  for (const refused of ['16', '1,', '1,all', '-1'])
    assert.throws(() => parseValue(OPTION_TABLE.unshardedDatabases.type, 'it', refused), /must be none, all, or/)
})

test('`partition` is `refuse` with `noeviction`, unless it is given', () => {
  assert.is(read(['--eviction-policy=noeviction']).partition, 'refuse')
  assert.is(read(['--eviction-policy=noeviction', '--partition=serve']).partition, 'serve')
  assert.is(read(['--eviction-policy=volatile-lru']).partition, 'serve')
})

test('a profile sets defaults, which flags and variables override', () => {
  const { replicas, ack, partition, unshardedDatabases } = read(['--profile=store', '--seeds=b=b:1', '--replicas=1'], {
    JACKDAW_PARTITION: 'serve',
  })
  assert.equal([replicas, ack, partition, unshardedDatabases], [1, 'replica', 'serve', 'all'])
  const reads = read(['--profile=read-heavy', '--max-stale-ms=0'])
  assert.equal([reads.replicas, reads.maxStaleMs], [Number.POSITIVE_INFINITY, 0])
})

test('only a store syncs each write, unless it is told otherwise', () => {
  const settings = [['--profile=store'], ['--profile=store', '--persist-sync=everysec'], ['--profile=read-heavy'], []]
  assert.equal(
    settings.map((flags) => read(flags).persistSync),
    ['always', 'everysec', 'everysec', 'everysec'],
  )
})

test('a store has ack=local only if it is configured for one member', () => {
  const settings = [[], ['--seeds=jackdaw-0=a:1'], ['--discovery=dns', '--dns-name=a'], ['--ack=all']]
  assert.equal(
    settings.map((flags) => read(['--profile=store', ...flags]).ack),
    ['local', 'local', 'replica', 'all'],
  )
})

test('the error of a port that is in use names its option', () => {
  assert.match(portAdvice(new Error('bind EADDRINUSE 127.0.0.1:7946'), read()), /may be running.*--gossip-port$/)
  assert.is(portAdvice(new Error('bind EACCES 127.0.0.1:7946'), read()), '')
})

test('another password needs a password file', () => {
  const flag = '--other-password-file=other'
  assert.throws(
    () => readOptions([flag, '--acl-file=users'], {}, MACHINE),
    /otherPasswordFile is set, but passwordFile/,
  )
})

test.run()
