/**
 * The compression of backups. The extension of a file selects it: `.zst` or `.gz`. Reading
 * recognises both by their first bytes.
 */
import { type Duplex, Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { constants, createGunzip, createGzip, createZstdCompress, createZstdDecompress } from 'node:zlib'
import { UsageError } from '../exit-code.ts'

const GZIP = Buffer.of(0x1f, 0x8b)
const ZSTD = Buffer.of(0x28, 0xb5, 0x2f, 0xfd)
/** Each decompressed chunk costs a round trip to a thread of Node.js. Its default is 16 KiB. */
const CHUNK_BYTES = 256 * 1024

/** Returns the streams that compress a file with this name: one, or none. */
export function compressorsFor(path: string): Duplex[] {
  // Unlike gzip, zstd has no checksum by default. With one, `zstd --test` finds damage too.
  if (path.endsWith('.zst')) return [createZstdCompress({ params: { [constants.ZSTD_c_checksumFlag]: 1 } })]
  return path.endsWith('.gz') ? [createGzip()] : []
}

/**
 * Yields the input, decompressed if it is gzip or zstd. Throws `UsageError` if the compressed data
 * are damaged.
 */
export async function* decompressed(input: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void, undefined> {
  const { first, chunks } = await peek(input, ZSTD.length)
  const startsWith = (magic: Buffer): boolean => first.subarray(0, magic.length).equals(magic)
  if (startsWith(GZIP)) yield* through(chunks, createGunzip({ chunkSize: CHUNK_BYTES }))
  else if (startsWith(ZSTD)) yield* through(chunks, createZstdDecompress({ chunkSize: CHUNK_BYTES }))
  else yield* chunks
}

/**
 * Returns at least the first `bytes` bytes of the input as `first`, or the whole input if it is
 * shorter. These bytes are not consumed: `chunks` still yields the whole input.
 */
export async function peek(
  input: AsyncIterable<Buffer>,
  bytes: number,
): Promise<{ readonly first: Buffer; readonly chunks: AsyncIterable<Buffer> }> {
  const iterator = input[Symbol.asyncIterator]()
  let first = Buffer.alloc(0)
  while (first.length < bytes) {
    const { value, done } = await iterator.next()
    if (done === true) break
    first = Buffer.concat([first, value])
  }
  const all = async function* (): AsyncGenerator<Buffer, void, undefined> {
    yield first
    yield* { [Symbol.asyncIterator]: () => iterator }
  }
  return { first, chunks: all() }
}

async function* through(chunks: AsyncIterable<Buffer>, decompressor: Duplex): AsyncGenerator<Buffer, void, undefined> {
  const done = pipeline(Readable.from(chunks), decompressor)
  // Ignore a rejection of the pipeline here, because reading from the decompressor below throws the
  // same error.
  done.catch(() => {})
  try {
    yield* decompressor
  } catch (error) {
    if (error instanceof Error && 'errno' in error && !('syscall' in error))
      throw new UsageError(`the file is corrupt or truncated: ${error.message}`)
    throw error
  }
}
