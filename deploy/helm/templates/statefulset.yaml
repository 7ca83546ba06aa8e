{{- if and (gt (int .Values.replicas) 1) (not .Values.postgresSecret) }}
{{- fail (printf "replicas %v: the embedded store allows one; set postgresSecret for more" .Values.replicas) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{- include "forgeyard.selector" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-replicas
  # A replica that is not ready must keep no other from starting.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "forgeyard.selector" . | nindent 6 }}
  template: {{- include "forgeyard.adaptPod" (list . "forgeyard.replicaPod") | nindent 4 }}
  # The restore marker has a volume of its own: it must not be restored together with the store.
  volumeClaimTemplates:
    {{- $sizes := dict "memory" "1Gi" }}
    {{- if not .Values.postgresSecret }}
    {{- $_ := set $sizes "store" .Values.storage.size }}
    {{- end }}
    {{- range $name, $size := $sizes }}
    - metadata: {name: {{ $name }}}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ quote $size }}}}
    {{- end }}

{{- define "forgeyard.replicaPod" -}}
metadata:
  labels: {{- include "forgeyard.selector" . | nindent 4 }}
  annotations:
    checksum/config: {{ include "forgeyard.config" . | sha256sum | quote }}
spec:
  {{- include "forgeyard.pod" . | nindent 2 }}
  # While Postgres fails over, a stop waits up to 0.8 * (max_ttl + lock_delay), and then needs 15 s.
  terminationGracePeriodSeconds: 65
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- include "forgeyard.selector" . | nindent 10 }}
  containers:
    - name: authority
      command: [forgeyard-authority, serve, -c, /etc/forgeyard/config/authority.yaml]
      {{- include "forgeyard.container" . | nindent 6 }}
      ports:
        - {name: nodes, containerPort: 7400}
        - {name: people, containerPort: 7401}
        - {name: ops, containerPort: 7402}
      readinessProbe:
        httpGet: {path: /readyz, port: ops}
        periodSeconds: 1
        timeoutSeconds: 3
  volumes:
    - {name: config, configMap: {name: {{ .Release.Name | quote }}}}
    {{- include "forgeyard.volumes" . | nindent 4 }}
{{- end }}
