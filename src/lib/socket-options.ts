/**
 * Socket options: calls setsockopt(2) and getsockopt(2) for the options that Node.js lacks. See
 * tcp(7) and socket(7). Without Linux or `node:ffi`, no option can be set or read.
 */

/** The level and the number of each socket option, on amd64 and arm64. */
const OPTIONS = {
  SO_RCVBUF: [1, 8],
  SO_LINGER: [1, 13],
  SO_MEMINFO: [1, 55],
  SO_BUF_LOCK: [1, 72],
  TCP_WINDOW_CLAMP: [6, 10],
  TCP_INFO: [6, 11],
  TCP_NOTSENT_LOWAT: [6, 25],
} as const

/** Enough for the fields of `TCP_INFO` that callers read. */
const optionValue = Buffer.alloc(232)
const optionBytes = Buffer.alloc(4)

const libc = loadLibc()

function fdOf(socket: object): number | undefined {
  return (socket as { readonly _handle?: { readonly fd?: number } | null })._handle?.fd
}

/** Returns false without FFI, if the socket has closed, or if the kernel lacks the option. */
export function setOption(socket: object, name: keyof typeof OPTIONS, ...values: number[]): boolean {
  const fd = fdOf(socket)
  if (fd === undefined) return false
  const value = Buffer.from(Int32Array.from(values).buffer)
  const [level, option] = OPTIONS[name]
  return libc?.setsockopt(fd, level, option, value, value.length) === 0
}

/** Returns the beginning of the value, valid until the next call. `null` if it is not known. */
export function getOption(socket: object, name: keyof typeof OPTIONS): Buffer | null {
  const fd = fdOf(socket)
  if (fd === undefined) return null
  const [level, option] = OPTIONS[name]
  optionBytes.writeUInt32LE(optionValue.length)
  return libc?.getsockopt(fd, level, option, optionValue, optionBytes) === 0 ? optionValue : null
}

function loadLibc() {
  if (process.platform !== 'linux') return null
  // `node:ffi` warns that it is experimental while it loads. A flag would silence other warnings.
  const { emitWarning } = process
  process.emitWarning = () => {}
  try {
    const setsockopt = { arguments: ['i32', 'i32', 'i32', 'buffer', 'u32'], return: 'i32' } as const
    const getsockopt = { arguments: ['i32', 'i32', 'i32', 'buffer', 'buffer'], return: 'i32' } as const
    return process.getBuiltinModule('node:ffi').dlopen(null, { setsockopt, getsockopt }).functions
  } catch {
    // This build of Node.js has no FFI, or its permissions forbid it.
    return null
  } finally {
    process.emitWarning = emitWarning
  }
}
