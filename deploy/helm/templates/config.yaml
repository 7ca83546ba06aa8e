apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "forgeyard.selector" . | nindent 4 }}
data:
  authority.yaml: | {{- include "forgeyard.config" . | nindent 4 }}
