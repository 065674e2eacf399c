# For traffic between members, and for Prometheus. It includes pods that are not ready, because
# members must find each other before they become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "jackdaw.fullname" . }}-headless
  {{- include "jackdaw.metadata" (dict "root" . "labels" (dict "app.kubernetes.io/component" "members")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "jackdaw.selectorLabels" . | nindent 4 }}
  ports:
    - name: gossip
      port: 7946
      targetPort: gossip
      appProtocol: tcp
    - name: gossip-udp
      port: 7946
      targetPort: gossip-udp
      protocol: UDP
    - name: peers
      port: 7947
      targetPort: peers
      appProtocol: tcp
    - name: admin
      port: 9090
      targetPort: admin
