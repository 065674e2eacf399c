version: v2
modules:
  - path: proto
lint:
  use:
    - STANDARD
  # These rules would rename services and messages that clients already use.
  except:
    - SERVICE_SUFFIX
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
