{{- $hasAllShards := and (.Values.service).allShards (gt (int .Values.shards) 1) (include "redoubt.hasShardProbe" .) -}}
# A new shard is a separate group until the Job has added it. With allShards, its pods are not ready before.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "redoubt.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "redoubt.labels" . | nindent 4 }}
spec:
  {{- with (.Values.service).trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  {{- if $hasAllShards }}
  selector: {{- include "redoubt.members" . | nindent 4 }}
  {{- else }}
  selector: {{- include "redoubt.shard" (list . 0) | nindent 4 }}
  {{- end }}
  ports:
    {{- /* By name, so that pods without balancer-port still get clients during the update that adds it. */}}
    - {name: redis, port: 6379{{ if include "redoubt.balancerPort" . }}, targetPort: redis{{ end }}}
    {{- if and (include "redoubt.hasSentinel" .) (not $hasAllShards) }}
    - {name: sentinel, port: 26379}
    {{- end }}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379}
    {{- end }}
---
# The names by which the members find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "redoubt.name" . }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "redoubt.labels" . | nindent 4 }}
    app.kubernetes.io/component: member
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "redoubt.members" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379}
    - {name: raft, port: 16379}
    - {name: metrics, port: 9121}
