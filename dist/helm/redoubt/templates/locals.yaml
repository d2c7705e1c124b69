{{- if (.Values.local).enabled }}
{{- if .Values.clusterEnabled }}
{{- fail "local.enabled does not work with clusterEnabled, because cluster clients choose their members themselves" }}
{{- end }}
{{- $voters := list }}
{{- range until (int (min .Values.replicas 3)) }}
{{- $voters = append $voters (include "redoubt.address" (list $ 0 .)) }}
{{- end }}
{{- /* The shared templates see the placement of the local members, and no credentials for backups. */}}
{{- $values := omit .Values "nodeSelector" "affinity" "tolerations" "serviceAccountName" "backup" }}
{{- $values = merge $values (pick .Values.local "nodeSelector" "tolerations") (dict "backup" dict) }}
{{- $root := dict "Values" $values "Release" .Release "Chart" .Chart }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ include "redoubt.name" . }}-local
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "redoubt.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "redoubt.locals" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "redoubt.locals" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "redoubt.pod" $root | nindent 6 }}
      terminationGracePeriodSeconds: {{ add 50 (get (.Values.config | default dict) "shutdown-delay" | default 10 | int) }}
      volumes:
        # A new pod has a new address, so it would copy the data again anyway.
        - {name: data, emptyDir: {}}
        {{- if .Values.tls.secretName }}
        {{- include "redoubt.tlsVolume" . | nindent 8 }}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
      containers:
        - name: redoubt
          {{- include "redoubt.memberContainer" $root | nindent 10 }}
          args: [
            --join-as, local,
            --join, {{ join "," $voters | quote }},
            --raft-bind, "*",
            --metrics-port, "9121",
            --node-name, "$(POD)",
            --requirepass, "$(REDISCLI_AUTH)",
            --masterauth, "$(REDISCLI_AUTH)",
            --shutdown-delay, "10",
            --no-leader-timeout, "2000",
            --auto-repair, "yes",
            {{- if .Values.zoneLabel }}
            --availability-zone, "$(AVAILABILITY_ZONE)",
            {{- end }}
            {{- if .Values.tls.secretName }}
            {{- include "redoubt.tlsArguments" . | nindent 12 }}
            {{- end }}
            {{- range $name, $value := .Values.config }}
            {{ printf "--%s" $name | quote }}, {{ include "redoubt.argument" $value }},
            {{- end }}
          ]
          ports:
            - {name: redis, containerPort: {{ include "redoubt.balancerPort" . | default 6379 }}}
            - {name: raft, containerPort: 16379}
            - {name: metrics, containerPort: 9121}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
---
# It also selects the voters, so a node whose own member is not ready falls back to any other member.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "redoubt.name" . }}-local
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "redoubt.labels" . | nindent 4 }}
spec:
  {{- with dig "trafficDistribution" "PreferSameNode" .Values.local }}
  trafficDistribution: {{ . }}
  {{- end }}
  selector: {{- include "redoubt.instance" . | nindent 4 }}
    shard: "0"
  ports:
    - {name: redis, port: 6379, targetPort: redis}
{{- end }}
