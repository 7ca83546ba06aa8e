apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "forgeyard.selector" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "forgeyard.selector" . | nindent 4 }}
  ports:
    - {name: nodes, port: 7400, targetPort: nodes}
    - {name: people, port: 7401, targetPort: people}
---
# A name for each replica. It stays during a failover of the database, when no replica is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-replicas
  labels: {{- include "forgeyard.selector" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "forgeyard.selector" . | nindent 4 }}
  ports:
    - {name: nodes, port: 7400, targetPort: nodes}
