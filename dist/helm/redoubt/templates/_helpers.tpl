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

{{/* The labels that select the local members. They belong to the first shard. */}}
{{- define "redoubt.locals" -}}
{{ include "redoubt.instance" . }}
app.kubernetes.io/component: local
shard: "0"
{{- end -}}

{{/* The selector of the pods that have a Raft port. */}}
{{- define "redoubt.membersAndLocals" -}}
matchLabels: {{- include "redoubt.instance" . | nindent 2 }}
matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [member, local]}]
{{- end -}}

{{- define "redoubt.labels" -}}
{{ include "redoubt.instance" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.labels }}
{{ toYaml . }}
{{- end }}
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

{{/* Not empty if the members serve sentinel-port, which releases before 0.6.0 do not know. */}}
{{- define "redoubt.hasSentinel" -}}
{{ if and (.Values.sentinel).enabled (not (regexMatch `^v?0\.[1-5]\.` .Values.image.tag)) }}yes{{ end }}
{{- end -}}

{{/* The directive balancer-port, or nothing. */}}
{{- define "redoubt.balancerPort" -}}
{{ with get (.Values.config | default dict) "balancer-port" | int }}{{ . }}{{ end }}
{{- end -}}

{{/* Not empty if the image knows /readyz?require=shard, which came with release 0.9.0. */}}
{{- define "redoubt.hasShardProbe" -}}
{{ if not (regexMatch `^v?0\.[1-8]\.` .Values.image.tag) }}yes{{ end }}
{{- end -}}

{{/* Differs after each upgrade: see rolloutguard.yaml. With helm template, the revision is always 1. */}}
{{- define "redoubt.release" -}}
{{ .Release.Revision }}-{{ list .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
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
{{- with .Values.affinity }}
affinity: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- end -}}

{{/* The volume with the certificates, as an element of a list. */}}
{{- define "redoubt.tlsVolume" -}}
- name: tls
  secret: {secretName: {{ quote .Values.tls.secretName }}, defaultMode: 288} # 0440
{{- end -}}

{{/* The arguments of a member that speaks only TLS. */}}
{{- define "redoubt.tlsArguments" -}}
--port, "0",
--tls-port, "6379",
--tls-cluster, "yes",
--tls-cert-file, /tls/tls.crt,
--tls-key-file, /tls/tls.key,
--tls-ca-cert-file, /tls/ca.crt,
--tls-auth-clients, {{ ternary "yes" "no" $.Values.tls.authClients | quote }},
--tls-cluster-allowed-names, {{ include "redoubt.address" (list $ 0 0) | trimSuffix ":6379" | quote }},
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

{{/* The fields that the containers of a member share: the one that restores, and the server. */}}
{{- define "redoubt.memberContainer" -}}
{{ include "redoubt.container" . }}
  {{- with .Values.zoneLabel }}
  - name: AVAILABILITY_ZONE
    valueFrom:
      fieldRef: {fieldPath: "metadata.labels['{{ . }}']"}
  {{- end }}
  {{- range .Values.extraEnv }}
  - {{ toJson . }}
  {{- end }}
{{- with .Values.backup.credentialsSecretName }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
resources: {{ toJson .Values.resources }}
volumeMounts:
  - {name: data, mountPath: /data}
  {{- if .Values.tls.secretName }}
  - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end -}}

{{/* Fails if an upgrade would stop pods that may still be members. Without a cluster, lookup finds nothing. */}}
{{- define "redoubt.checkScaleDown" -}}
{{- $name := include "redoubt.name" . -}}
{{- $first := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-s0" $name) -}}
{{- if and $first (lt (int .Values.replicas) (int $first.spec.replicas)) -}}
{{- fail "lowering replicas can lose the quorum: run RAFT REMOVE for the last pods first, and then set allowScaleDown" -}}
{{- end -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-s%d" $name (int .Values.shards)) -}}
{{- fail "lowering shards can lose keys: run RAFT SHARD REMOVE for the last shards first, and then set allowScaleDown" -}}
{{- end -}}
{{- end -}}
