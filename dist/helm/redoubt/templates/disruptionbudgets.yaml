{{- if .Values.podDisruptionBudget.enabled }}
{{- range $shard := until (int .Values.shards) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "redoubt.name" $ }}-s{{ $shard }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "redoubt.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "redoubt.shard" (list $ $shard) | nindent 6 }}
{{- end }}
{{- end }}
