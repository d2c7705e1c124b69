{{- if and .Values.etcd.enabled (gt (int .Values.shards) 1) }}
{{- fail "etcd.enabled needs shards: 1, because etcd's clients need all keys in one group" }}
{{- end }}
{{- if not .Values.allowScaleDown }}
{{- include "redoubt.checkScaleDown" . }}
{{- end }}
{{- /* With --reuse-values, the values that a later chart has added are missing. */}}
{{- $restore := default dict .Values.restore }}
{{- if and $restore.url (gt (int .Values.shards) 1) (or (not $restore.toTime) $restore.group) }}
{{- fail "with several shards, restore needs toTime, and takes no group" }}
{{- end }}
{{- $hasIdentity := and $restore.url $restore.identitySecretName }}
{{- range $shard := until (int .Values.shards) }}
{{- $hasSentinel := and (eq $shard 0) (include "redoubt.hasSentinel" $) }}
{{- $selector := include "redoubt.shard" (list $ $shard) }}
{{- /* The list ends at three, so that further replicas join without a restart of the others. */}}
{{- $founders := list }}
{{- range until (int (min $.Values.replicas 3)) }}
{{- $founders = append $founders (include "redoubt.address" (list $ $shard .)) }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "redoubt.name" $ }}-s{{ $shard }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "redoubt.labels" $ | nindent 4 }}
  annotations: {redoubt/release: {{ include "redoubt.release" $ | quote }}}
spec:
  serviceName: {{ include "redoubt.name" $ }}-members
  replicas: {{ $.Values.replicas }}
  # No pod is ready without a quorum, so they must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- $selector | nindent 8 }}
        {{- with $.Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $.Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "redoubt.pod" $ | nindent 6 }}
      terminationGracePeriodSeconds: {{ add 50 (get ($.Values.config | default dict) "shutdown-delay" | default 10 | int) }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          nodeTaintsPolicy: Honor
          whenUnsatisfiable: {{ $.Values.spread.zones }}
          {{- if and (eq $.Values.spread.zones "DoNotSchedule") (gt (int $.Values.spread.minZones) 1) }}
          minDomains: {{ $.Values.spread.minZones }}
          {{- end }}
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          nodeTaintsPolicy: Honor
          whenUnsatisfiable: {{ $.Values.spread.nodes }}
          {{- if and (eq $.Values.spread.nodes "DoNotSchedule") (gt (int $.Values.spread.minNodes) 1) }}
          minDomains: {{ $.Values.spread.minNodes }}
          {{- end }}
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
      {{- if or $.Values.tls.secretName $.Values.extraVolumes $hasIdentity }}
      volumes:
        {{- if $.Values.tls.secretName }}
        {{- include "redoubt.tlsVolume" $ | nindent 8 }}
        {{- end }}
        {{- if $hasIdentity }}
        - name: identity
          secret: {secretName: {{ quote $restore.identitySecretName }}, defaultMode: 288, optional: true} # delete it afterwards
        {{- end }}
        {{- range $.Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
      {{- end }}
      {{- if $restore.url }}
      # It restores only on the first pod, and only while the group does not exist.
      initContainers:
        - name: restore
          {{- include "redoubt.memberContainer" $ | nindent 10 }}
            {{- if $hasIdentity }}
            - {name: identity, mountPath: /identity, readOnly: true}
            {{- end }}
          args: [
            restore,
            --from, {{ include "redoubt.argument" $restore.url }},
            --dir, /data,
            --initial-cluster, {{ join "," $founders | quote }},
            --self, "$(POD).{{ include "redoubt.domain" $ }}:6379",
            {{- if $.Values.tls.secretName }}
            --tls, --cacert, /tls/ca.crt, --cert, /tls/tls.crt, --key, /tls/tls.key,
            {{- end }}
            {{- with $restore.toTime }}
            --to-time, {{ include "redoubt.argument" . }},
            {{- end }}
            {{- with $restore.group }}
            --group, {{ include "redoubt.argument" . }},
            {{- end }}
            {{- if gt (int $.Values.shards) 1 }}
            --shard, "{{ $shard }}/{{ $.Values.shards }}",
            {{- end }}
            {{- if $hasIdentity }}
            --identity-file, /identity/identity,
            {{- end }}
          ]
      {{- end }}
      containers:
        - name: redoubt
          {{- include "redoubt.memberContainer" $ | nindent 10 }}
          args: [
            --raft-bind, "*",
            --metrics-port, "9121",
            --cluster-announce-ip, "$(POD).{{ include "redoubt.domain" $ }}",
            --initial-cluster, {{ join "," $founders | quote }},
            --requirepass, "$(REDISCLI_AUTH)",
            --masterauth, "$(REDISCLI_AUTH)",
            {{- if not (regexMatch `^v?0\.[1-5]\.` $.Values.image.tag) }}
            --shutdown-delay, "10",
            --no-leader-timeout, "2000",
            {{- end }}
            {{- if $hasSentinel }}
            --sentinel-port, "26379",
            {{- end }}
            {{- if not (regexMatch `^v?0\.[1-5]\.` $.Values.image.tag) }}
            --auto-repair, "yes",
            {{- end }}
            {{- if $.Values.zoneLabel }}
            --availability-zone, "$(AVAILABILITY_ZONE)",
            {{- end }}
            {{- if $.Values.clusterEnabled }}
            --cluster-enabled, "yes",
            {{- end }}
            {{- if $.Values.tls.secretName }}
            {{- include "redoubt.tlsArguments" $ | nindent 12 }}
            {{- end }}
            {{- if $.Values.etcd.enabled }}
            --etcd-port, "2379",
            --etcd-tls, {{ ternary "no" "yes" (empty $.Values.tls.secretName) | quote }},
            {{- end }}
            {{- with $.Values.backup.url }}
            --backup-url, {{ include "redoubt.argument" . }},
            --backup-retention, {{ include "redoubt.argument" $.Values.backup.retention }},
            {{- with $.Values.backup.recipients }}
            --backup-recipients, {{ join " " . | quote }},
            {{- end }}
            {{- end }}
            {{- range $name, $value := $.Values.config }}
            {{ printf "--%s" $name | quote }}, {{ include "redoubt.argument" $value }},
            {{- end }}
          ]
          ports:
            {{- with include "redoubt.balancerPort" $ }}
            - {name: redis, containerPort: {{ . }}}
            - {name: member, containerPort: 6379}
            {{- else }}
            - {name: redis, containerPort: 6379}
            {{- end }}
            - {name: raft, containerPort: 16379}
            - {name: metrics, containerPort: 9121}
            {{- if $hasSentinel }}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
            {{- if $.Values.etcd.enabled }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            {{- if and (gt $shard 0) ($.Values.service).allShards (include "redoubt.hasShardProbe" $) }}
            httpGet: {path: "/readyz?require=shard", port: metrics}
            {{- else }}
            httpGet: {path: /readyz, port: metrics}
            {{- end }}
            periodSeconds: 2
            timeoutSeconds: 5
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $.Values.persistence.size }}}
{{- end }}
