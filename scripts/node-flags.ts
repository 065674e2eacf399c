/**
 * Node's flags for a server. `Dockerfile` and `npm start` repeat them, and a test compares them.
 *
 * The semi-spaces of the young generation have 2 MiB instead of 16. The buffers of messages between
 * members are mostly outside the heap, and only a collection of the young generation frees them. If
 * it runs too rarely, V8 marks the whole heap instead, several times per second. With 4 MiB, a
 * member that executes forwarded requests spent more than a third of its CPU time on garbage
 * collection. Because of the more frequent collections, an HTTP POST takes 10 % longer. A GET does
 * not.
 *
 * With `--expose-gc`, the server can start collections for large values (src/lib/garbage.ts).
 * V8 counts their buffers against the limit of the heap. A limit of twice the heap keeps V8 from
 * marking the heap for garbage that a minor collection is about to free.
 */
export const NODE_FLAGS: readonly string[] = ['--max-semi-space-size=2', '--expose-gc', '--heap-growing-percent=100']

/**
 * Variables for the allocator of glibc, which `Dockerfile` repeats. By default, it raises the size
 * from which it maps memory to that of the largest freed block. The segments of the store then come
 * from its heap, and do not go back to the system when they are released.
 */
export const MALLOC_VARIABLES: readonly string[] = ['MALLOC_MMAP_THRESHOLD_=2097152', 'MALLOC_TRIM_THRESHOLD_=16777216']
