/** Runs `jackdaw` as a process without a terminal. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { PATIENCE_MS } from '../../support/until.ts'

export const MAIN = fileURLToPath(new URL('../../../src/cli/main.ts', import.meta.url))

export interface Ended {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
  /** Output as bytes. */
  readonly bytes: Buffer
}

export interface Invocation {
  readonly input?: string | Buffer
  /** Value of `JACKDAW_ADDRESSES`. */
  readonly addresses?: string
  readonly env?: Readonly<Record<string, string>>
  /** Closes stdout after this many bytes, as `head` does. */
  readonly readBytes?: number
  /** A file descriptor for stdin instead of `input`. */
  readonly stdin?: number
  /** A file descriptor for stdout instead of a pipe. */
  readonly stdout?: number
  /** Closes stderr before the command starts. */
  readonly deaf?: boolean
}

export async function jackdaw(
  args: readonly string[],
  { input = '', addresses, env = {}, readBytes, stdin, stdout, deaf = false }: Invocation = {},
): Promise<Ended> {
  const { JACKDAW_ADDRESSES: _, ...inherited } = process.env
  const child = spawn(process.execPath, [MAIN, ...args], {
    env: { ...inherited, ...env, ...(addresses === undefined ? {} : { JACKDAW_ADDRESSES: addresses }) },
    stdio: [stdin ?? 'pipe', stdout ?? 'pipe', 'pipe'],
    timeout: PATIENCE_MS,
  })
  const chunks: Buffer[] = []
  let stderr = ''
  let read = 0
  child.stdout?.on('data', (chunk: Buffer) => {
    chunks.push(chunk)
    read += chunk.length
    if (readBytes !== undefined && read >= readBytes) child.stdout?.destroy()
  })
  child.stderr?.setEncoding('utf8').on('data', (chunk: string) => {
    stderr += chunk
  })
  if (deaf) child.stderr?.destroy()
  // A command without input may end before the input is written.
  child.stdin?.on('error', () => {})
  child.stdin?.end(input)
  const [code] = (await once(child, 'close')) as [number | null]
  const bytes = Buffer.concat(chunks)
  return { code, stdout: bytes.toString(), stderr, bytes }
}
