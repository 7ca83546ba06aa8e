# Before any replica is replaced, this job checks the new configuration and migrates the database.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-prepare
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  authority.yaml: | {{- include "forgeyard.config" . | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-prepare
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template: {{- include "forgeyard.adaptPod" (list . "forgeyard.preparePod") | nindent 4 }}

{{- define "forgeyard.preparePod" -}}
spec:
  {{- include "forgeyard.pod" . | nindent 2 }}
  restartPolicy: Never
  {{ ternary "containers" "initContainers" (empty .Values.postgresSecret) }}:
    - name: check-config
      command: [forgeyard-authority, check-config, -c, /etc/forgeyard/config/authority.yaml]
      {{- include "forgeyard.container" . | nindent 6 }}
  {{- if .Values.postgresSecret }}
  containers:
    - name: migrate
      command: [forgeyard-authority, migrate, -c, /etc/forgeyard/config/authority.yaml]
      {{- include "forgeyard.container" . | nindent 6 }}
  {{- end }}
  volumes:
    - {name: config, configMap: {name: {{ .Release.Name }}-prepare}}
    - {name: memory, emptyDir: {}}
    - {name: store, emptyDir: {}}
    {{- include "forgeyard.volumes" . | nindent 4 }}
{{- end }}
