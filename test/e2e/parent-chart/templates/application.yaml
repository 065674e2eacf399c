# The application is the command line. It knows only a host name and the secret with the password.
apiVersion: v1
kind: Pod
metadata:
  name: application
spec:
  terminationGracePeriodSeconds: 0
  securityContext: {{ toJson .Values.redis.podSecurityContext }}
  containers:
    - name: application
      image: {{ .Values.redis.image.repository }}:{{ .Values.redis.image.tag }}
      securityContext: {{ toJson .Values.redis.securityContext }}
      command: [node, --eval, "setInterval(() => {}, 60000)"]
      env:
        - name: JACKDAW_ADDRESSES
          value: {{ .Release.Name }}-redis:6379
        - name: JACKDAW_PASSWORD
          valueFrom:
            secretKeyRef:
              name: {{ .Release.Name }}-redis-auth
              key: password
