{{- define "redoubt.job" -}}
metadata:
  labels:
    {{- include "redoubt.instance" . | nindent 4 }}
    app.kubernetes.io/component: add-shards
    {{- with .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "redoubt.pod" . | nindent 2 }}
  {{- if .Values.tls.secretName }}
  volumes: {{- include "redoubt.tlsVolume" . | nindent 4 }}
  {{- end }}
  restartPolicy: OnFailure
  containers:
    - name: add-shards
      {{- include "redoubt.container" . | nindent 6 }}
      args: [
        add-shards,
        --from, {{ include "redoubt.address" (list . 0 0) | quote }},
        {{- if .Values.tls.secretName }}
        --tls, --cacert, /tls/ca.crt, --cert, /tls/tls.crt, --key, /tls/tls.key,
        {{- end }}
        {{- if (default dict .Values.restore).url }}
        --rejoin,
        {{- end }}
        {{- range untilStep 1 (int .Values.shards) 1 }}
        {{ include "redoubt.address" (list $ . 0) | quote }},
        {{- end }}
      ]
      resources:
        requests: {cpu: 10m, memory: 64Mi}
        limits: {memory: 256Mi}
      {{- if .Values.tls.secretName }}
      volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
      {{- end }}
{{- end -}}

{{- if gt (int .Values.shards) 1 }}
{{- $template := include "redoubt.job" . }}
# Combines the groups into a cluster. The template of a Job cannot be changed, so its hash is part of the name.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "redoubt.name" . }}-shards-{{ sha256sum $template | trunc 8 }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "redoubt.labels" . | nindent 4 }}
spec:
  backoffLimit: 30 # it fails until all groups have formed
  template: {{- $template | nindent 4 }}
{{- end }}
