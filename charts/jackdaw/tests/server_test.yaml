suite: options that the server would reject, or that contradict the chart
templates:
  - templates/statefulset.yaml
release:
  name: jackdaw
tests:
  - it: rejects a store of 2000GiB
    set:
      maxMemoryBytes: 2000GiB
    asserts:
      - failedTemplate:
          errorMessage: 'maxMemoryBytes is 2000GiB, but must be a size from 1MiB to 1024GiB, such as 8MiB or a number of bytes'
  - it: rejects a store of 1023KiB
    set:
      maxMemoryBytes: 1023KiB
    asserts:
      - failedTemplate:
          errorMessage: 'maxMemoryBytes is 1023KiB, but must be a size from 1MiB to 1024GiB, such as 8MiB or a number of bytes'
  - it: rejects a store of 0MiB
    set:
      maxMemoryBytes: 0MiB
    asserts:
      - failedTemplate:
          errorMessage: 'maxMemoryBytes is 0MiB, but must be a size from 1MiB to 1024GiB, such as 8MiB or a number of bytes'
  - it: rejects a store of 256 MB
    set:
      maxMemoryBytes: 256 MB
    asserts:
      - failedTemplate:
          errorMessage: 'maxMemoryBytes is 256 MB, but must be a size from 1MiB to 1024GiB, such as 8MiB or a number of bytes'
  - it: rejects a store of 0.5GiB
    set:
      maxMemoryBytes: 0.5GiB
    asserts:
      - failedTemplate:
          errorMessage: 'maxMemoryBytes is 0.5GiB, but must be a size from 1MiB to 1024GiB, such as 8MiB or a number of bytes'
  - it: rejects a store of less than four values of the maximum size
    set:
      maxMemoryBytes: 2MiB
      options: { maxValueBytes: 1MiB }
    asserts:
      - failedTemplate:
          errorMessage: 'options.maxValueBytes is 1MiB, but must not be above a quarter of the store, which has 2097152 bytes: lower it, or raise maxMemoryBytes'
  - it: rejects a store that is one byte too small for four values of the maximum size
    set:
      maxMemoryBytes: 4194303
      options: { maxValueBytes: 1MiB }
    asserts:
      - failedTemplate:
          errorMessage: 'options.maxValueBytes is 1MiB, but must not be above a quarter of the store, which has 4194303 bytes: lower it, or raise maxMemoryBytes'
  - it: accepts a store for four values of the maximum size
    set:
      maxMemoryBytes: 4194304
      options: { maxValueBytes: 1MiB }
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_MAX_MEMORY_BYTES, value: "4194304" } }
  - it: accepts a small store with a lower maxValueBytes, in Kubernetes units
    set:
      maxMemoryBytes: 2Mi
      options: { maxValueBytes: 512KiB }
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_MAX_MEMORY_BYTES, value: 2Mi } }
  - it: rejects a maxValueBytes above the limit
    set:
      options: { maxValueBytes: 64MiB }
    asserts:
      - failedTemplate:
          errorMessage: 'options.maxValueBytes is 64MiB, but must be a size from 1 to 32MiB, such as 8MiB or a number of bytes'
  - it: rejects a maxValueBytes that does not fit into a body
    set:
      options: { maxValueBytes: 16MiB }
    asserts:
      - failedTemplate:
          errorMessage: 'options.maxValueBytes is 16MiB, but options.maxBodyBytes is not set, so it may be 16MiB: a body must have space for a value in base64, which needs 4 bytes for 3'
  - it: rejects a maxBodyBytes that is too small for a value
    set:
      options: { maxBodyBytes: 1MiB, maxValueBytes: 1MiB }
    asserts:
      - failedTemplate:
          errorMessage: 'options.maxValueBytes is 1MiB, but options.maxBodyBytes is 1MiB: a body must have space for a value in base64, which needs 4 bytes for 3'
  - it: rejects a maxInputBytes below two bodies
    set:
      options: { maxInputBytes: 1MiB }
    asserts:
      - failedTemplate:
          errorMessage: 'options.maxInputBytes is 1MiB, but options.maxBodyBytes is not set, so it may be 16MiB: maxInputBytes must have space for two bodies'
  - it: rejects an output buffer that is too small for two values
    set:
      options: { outputBufferLimitBytes: 1048576, maxValueBytes: 1MiB }
    asserts:
      - failedTemplate:
          errorMessage: 'options.maxValueBytes is 1MiB, but options.outputBufferLimitBytes is 1048576: outputBufferLimitBytes must have space for two values and 256KiB'
  - it: accepts consistent sizes
    set:
      options: { maxValueBytes: 8MiB, maxBodyBytes: 12MiB, maxInputBytes: 24MiB, outputBufferLimitBytes: 20MiB }
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_MAX_VALUE_BYTES, value: 8MiB } }
  - it: rejects a memory limit that is too low for the server
    set:
      resources.limits.memory: 64Mi
    asserts:
      - failedTemplate:
          errorMessage: 'resources.limits.memory is 64Mi, but the server needs 140MiB without any entries: set 512Mi, or 256Mi with a small maxMemoryBytes'
  - it: reads a memory limit in thousandths of bytes
    set:
      resources.limits.memory: 800000000m
    asserts:
      - failedTemplate:
          errorPattern: '^resources.limits.memory is 800000000m, but the server needs 140MiB without any entries'
  - it: rejects a store that leaves too little memory for the server
    set:
      maxMemoryBytes: 768MiB
    asserts:
      - failedTemplate:
          errorMessage: 'maxMemoryBytes is 768MiB, but resources.limits.memory is 768Mi, of which the server needs 140MiB without any entries: the kernel would kill a pod with a full store'
  - it: rejects a stop that is too short for slot transfers
    set:
      stop: { drainMs: 0, timeoutMs: 5001 }
    asserts:
      - failedTemplate:
          errorMessage: 'stop.timeoutMs is 5001, but must be at least 10000: 6000 above stop.drainMs, which is 0, and never below 10000, because slot transfers end 5000 ms before the stop does'
  - it: rejects a stop that ends slot transfers before draining is over
    set:
      stop: { drainMs: 20000, timeoutMs: 25999 }
    asserts:
      - failedTemplate:
          errorMessage: 'stop.timeoutMs is 25999, but must be at least 26000: 6000 above stop.drainMs, which is 20000, and never below 10000, because slot transfers end 5000 ms before the stop does'
  - it: accepts a stop that ends 6 s after draining
    set:
      stop: { drainMs: 20000, timeoutMs: 26000 }
    asserts:
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_STOP_TIMEOUT_MS, value: "26000" } }
  - it: rejects a variable that changes a port
    set:
      extraEnv: [{ name: JACKDAW_HTTP_PORT, value: "9999" }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraEnv has JACKDAW_HTTP_PORT, but only the chart may set it, because its probes, Services and discovery depend on it'
  - it: rejects an argument that changes a port
    set:
      extraArgs: [--admin-port=9999]
    asserts:
      - failedTemplate:
          errorMessage: 'extraArgs has --admin-port, but only the chart may set it, because its probes, Services and discovery depend on it'
  - it: rejects an argument for an option with its own value
    set:
      extraArgs: [--stop-timeout-ms=90000]
    asserts:
      - failedTemplate:
          errorMessage: 'extraArgs has --stop-timeout-ms, but the chart has a value for it: set stop.timeoutMs'
  - it: rejects an unknown argument
    set:
      extraArgs: [--max-client=5]
    asserts:
      - failedTemplate:
          errorMessage: 'extraArgs has --max-client, but the server has no such option: the allowed options are debug-commands'
  - it: rejects a variable for an unknown option
    set:
      extraEnv: [{ name: JACKDAW_MAX_CLIENT, value: "5" }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraEnv has JACKDAW_MAX_CLIENT, but the server has no such option: the allowed options are debug-commands'
  - it: rejects an argument without a value
    set:
      extraArgs: [--debug-commands]
    asserts:
      - failedTemplate:
          errorMessage: 'extraArgs has --debug-commands, but arguments must have the form --option=value'
  - it: rejects member keys outside a secret
    set:
      extraEnv: [{ name: JACKDAW_MEMBER_KEYS, valueFrom: { secretKeyRef: { name: other, key: keys } } }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraEnv has JACKDAW_MEMBER_KEYS, but the chart has a value for it: set members.existingSecret'
  - it: rejects an argument with an invalid value
    set:
      extraArgs: [--debug-commands=maybe]
    asserts:
      - failedTemplate:
          errorMessage: 'extraArgs has --debug-commands with maybe, but it must be one of off, on'
  - it: rejects a variable with an invalid value
    set:
      extraEnv: [{ name: JACKDAW_DEBUG_COMMANDS, value: "maybe" }]
    asserts:
      - failedTemplate:
          errorMessage: 'extraEnv has JACKDAW_DEBUG_COMMANDS with maybe, but it must be one of off, on'
  - it: accepts options without their own value, and variables that are not options
    set:
      extraArgs: [--debug-commands=on]
      extraEnv: [{ name: JACKDAW_ADDRESSES, value: "127.0.0.1:6379" }]
    asserts:
      - equal: { path: "spec.template.spec.containers[0].args", value: [--debug-commands=on] }
      - contains: { path: "spec.template.spec.containers[0].env", content: { name: JACKDAW_ADDRESSES, value: "127.0.0.1:6379" } }
