{{- if .Values.monitoring.enabled }}
{{- $labels := merge (include "forgeyard.selector" . | fromYaml) .Values.monitoring.labels }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name | quote }}
  labels: {{ toJson $labels }}
spec:
  jobLabel: app.kubernetes.io/name  # the alerts know the job as forgeyard-authority
  selector:
    matchLabels: {{- include "forgeyard.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: ops
      interval: 15s  # so that an uncertain node is named within a minute
{{- with .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $.Release.Name | quote }}
  labels: {{ toJson $labels }}
spec: {{- nindent 2 . }}
{{- end }}
{{- else if .Values.monitoring.alerts }}
{{- fail "monitoring.alerts: needs monitoring.enabled" }}
{{- end }}
