{{/* The prefix of all names. It contains "redoubt", by which the alert rules select their jobs. */}}
{{- define "redoubt.name" -}}
{{- $name := ternary .Release.Name (printf "%s-redoubt" .Release.Name) (contains "redoubt" .Release.Name) -}}
{{- if gt (len $name) 46 -}}
{{- fail (printf "the name %s is longer than 46 characters, so Kubernetes could not create its pods" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The labels that select all pods of the release. */}}
{{- define "redoubt.instance" -}}
app.kubernetes.io/name: redoubt
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The labels that select the members of all shards. */}}
{{- define "redoubt.members" -}}
{{ include "redoubt.instance" . }}
app.kubernetes.io/component: member
{{- end -}}

{{/* The labels that select the members of one shard. Arguments: root, shard. */}}
{{- define "redoubt.shard" -}}
{{ include "redoubt.members" (index . 0) }}
shard: {{ index . 1 | quote }}
{{- end -}}

{{- define "redoubt.labels" -}}
{{ include "redoubt.instance" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* A pod has the DNS name POD.DOMAIN. */}}
{{- define "redoubt.domain" -}}
{{ include "redoubt.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The client address of a member. Arguments: root, shard, ordinal. */}}
{{- define "redoubt.address" -}}
{{ include "redoubt.name" (index . 0) }}-s{{ index . 1 }}-{{ index . 2 }}.{{ include "redoubt.domain" (index . 0) }}:6379
{{- end -}}

{{/* A user's value as an argument. Kubernetes would expand $(NAME) in it, and Helm prints large numbers with an exponent. */}}
{{- define "redoubt.argument" -}}
{{ ternary (int64 .) . (kindIs "float64" .) | toString | replace "$" "$$" | quote }}
{{- end -}}

{{/* The fields that the pods of the members and of the Job share. */}}
{{- define "redoubt.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.tls.secretName }}
volumes:
  - name: tls
    secret: {secretName: {{ quote . }}, defaultMode: 288} # 0440
{{- end }}
{{- end -}}

{{/* The fields that their containers share. */}}
{{- define "redoubt.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - name: POD
    valueFrom:
      fieldRef: {fieldPath: metadata.name}
  # The tools in the container read the password from this variable too.
  - name: REDISCLI_AUTH
    valueFrom:
      secretKeyRef:
        name: {{ required "auth.secretName must name a Secret with the password" .Values.auth.secretName | quote }}
        key: {{ quote .Values.auth.key }}
{{- end -}}
