{{- define "forgeyard.selector" -}}
app.kubernetes.io/name: forgeyard-authority
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* authority.yaml: the keys of the chart, and those of the value config. */}}
{{- define "forgeyard.config" -}}
{{- $keys := "/etc/forgeyard/keys" }}
{{- $data := "/var/lib/forgeyard-authority" }}
{{- $store := dict "kind" "sqlite" "path" (print $data "/store/authority.db") "memory_path" (print $data "/memory/outside.db") }}
{{- if .Values.postgresSecret }}
{{- $store = dict "kind" "postgres" "memory_path" (print $data "/memory/postgres.json") }}
{{- end }}
{{- $own := dict
  "store" $store
  "listen" (dict "nodes" ":7400" "people" ":7401" "ops" ":7402")
  "tls" (dict "certificate" (print $keys "/server.pem") "key" (print $keys "/server-key.pem") "ca" (print $keys "/ca.pem") "node_ca_key" (print $keys "/ca-key.pem"))
  "signing" (dict "key_file" (print $keys "/signing.pem"))
}}
{{- range $section, $fields := $own }}
{{- range $field, $_ := $fields }}
{{- if hasKey (get $.Values.config $section | default dict) $field }}
{{- fail (printf "config.%s.%s: is set by the chart; remove it" $section $field) }}
{{- end }}
{{- end }}
{{- end }}
{{- if dig "store" "url" "" .Values.config }}
{{- fail "config.store.url: would show its password in a ConfigMap; put it into the Secret that postgresSecret names" }}
{{- end }}
{{- toYaml (merge $own (deepCopy .Values.config) (dict "receipt_key_file" (print $keys "/receipt.key"))) }}
{{- end }}

{{/* What all containers have in common. */}}
{{- define "forgeyard.container" -}}
image: {{ required "image: must name the image of `make packages` in your registry" .Values.image | quote }}
{{- if .Values.postgresSecret }}
env:
  - name: FORGEYARD_AUTHORITY_STORE_URL
    valueFrom: {secretKeyRef: {name: {{ quote .Values.postgresSecret }}, key: {{ .Values.postgresSecretKey | default "url" | quote }}}}
{{- end }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  readOnlyRootFilesystem: true
volumeMounts:
  - {name: config, mountPath: /etc/forgeyard/config, readOnly: true}
  - {name: keys, mountPath: /etc/forgeyard/keys, readOnly: true}
  - {name: tmp, mountPath: /tmp}
  - {name: memory, mountPath: /var/lib/forgeyard-authority/memory}
  {{- if not .Values.postgresSecret }}
  - {name: store, mountPath: /var/lib/forgeyard-authority/store}
  {{- end }}
{{- end }}

{{/* What all pods have in common. */}}
{{- define "forgeyard.pod" -}}
automountServiceAccountToken: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "forgeyard.volumes" -}}
- {name: keys, secret: {secretName: {{ .Values.keysSecret | quote }}, defaultMode: 288}}  # 0440
- {name: tmp, emptyDir: {}}
{{- end }}

{{/* Renders the pod template that the second argument names, with the values pod and container. */}}
{{- define "forgeyard.adaptPod" -}}
{{- $root := first . }}
{{- $pod := include (last .) $root | fromYaml }}
{{- $wanted := deepCopy ($root.Values.pod | default dict) }}
{{- range concat $pod.spec.containers ($pod.spec.initContainers | default list) }}
{{- include "forgeyard.addKeys" (list . ($root.Values.container | default dict)) }}
{{- end }}
{{- include "forgeyard.addKeys" (list $pod.spec ($wanted.spec | default dict)) }}
{{- with $wanted.metadata }}
{{- $_ := set $pod "metadata" (merge ($pod.metadata | default dict) .) }}
{{- end }}
{{- toYaml $pod }}
{{- end }}

{{/* Adds the keys of the second map to the first. A list is appended, and any other value replaces the former one. */}}
{{- define "forgeyard.addKeys" -}}
{{- $into := first . }}
{{- range $key, $value := last . }}
{{- if kindIs "slice" $value }}
{{- $value = concat (get $into $key | default list) $value }}
{{- end }}
{{- $_ := set $into $key $value }}
{{- end }}
{{- end }}
