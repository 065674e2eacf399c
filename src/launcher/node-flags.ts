/**
 * Node's flags for a server. `Dockerfile` repeats them, and a test compares them.
 *
 * The semi-spaces of the young generation have 2 MiB instead of 16. The buffers of messages between
 * members are mostly outside the heap, and only a collection of the young generation frees them. If
 * it runs too rarely, V8 marks the whole heap instead, several times per second. With forwarded
 * requests, that already happens at 4 MiB. The more frequent collections make an HTTP POST slightly
 * slower, but not a GET.
 *
 * With `--expose-gc`, the server can start collections for large values (src/lib/garbage.ts).
 * V8 counts their buffers against the limit of the heap. A limit of twice the heap keeps V8 from
 * marking the heap for garbage that a minor collection is about to free. The call that starts a
 * gradual collection is experimental, and its warning would be a line in the log that is not JSON.
 *
 * V8 has one thread for compilers and collections instead of four. A change of members makes it
 * compile much code at once, and four threads take the cores, or the CPU quota, from the requests.
 * The young generation is too small to be worth waiting for that thread.
 */
export const NODE_FLAGS: readonly string[] = [
  '--max-semi-space-size=2',
  '--expose-gc',
  '--disable-warning=ExperimentalWarning',
  '--heap-growing-percent=100',
  '--v8-pool-size=1',
  '--no-parallel-scavenge',
]

/**
 * Variables for the allocator, which `Dockerfile` repeats. That of glibc keeps most freed memory,
 * so the peaks of connections, buffers and scripts add up, and released segments of the store stay
 * resident. jemalloc (Debian: `libjemalloc2`) gives pages back that were unused for 100 ms. With
 * a longer delay, hostile clients can keep many freed large buffers resident.
 */
export const MALLOC_VARIABLES: readonly string[] = [
  'LD_PRELOAD=libjemalloc.so.2',
  'MALLOC_CONF=narenas:1,dirty_decay_ms:100,background_thread:true',
]
