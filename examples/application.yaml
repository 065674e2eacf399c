# An application that logs in to the release `jackdaw` with its generated password. Replace the image
# and the command with your own, and run:
#
#   kubectl apply -n caches -f examples/application.yaml
#
# A pod can read only the secrets of its own namespace. In another one, use the host
# jackdaw.caches.svc, and keep a copy of the `password` key there. When you change the password,
# update that copy before you restart the application.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: application
spec:
  replicas: 2
  selector:
    matchLabels: { app: application }
  template:
    metadata:
      labels: { app: application }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: application
          image: "jackdaw:dev"
          # This stand-in counts in the cache, with a new login each time, and exits if that fails.
          command:
            - node
            - --input-type=module
            - --eval
            - |
              process.on('SIGTERM', () => process.exit())
              const { hostname, username, password } = new URL(process.env.REDIS_URL)
              const headers = { authorization: `Basic ${btoa(`${username}:${password}`)}`, connection: 'close' }
              for (;;) {
                const response = await fetch(`http://${hostname}:8080`, { method: 'POST', headers, body: '["INCR","visits"]' })
                const reply = await response.text()
                if (!response.ok) throw new Error(reply)
                await new Promise((resolve) => setTimeout(resolve, 50))
              }
          env:
            - name: REDIS_PASSWORD
              valueFrom:
                secretKeyRef: { name: jackdaw-auth, key: password }
            # A generated password needs no escaping in a URL.
            - name: REDIS_URL
              value: redis://default:$(REDIS_PASSWORD)@jackdaw:6379
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
