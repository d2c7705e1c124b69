{{- /*
With podManagementPolicy Parallel, a rollout deletes the last pod even if an earlier one is down, and ignores disruption budgets.
These policies refuse that deletion, and the controller tries again when a pod changes. docs/design/restarts.md says why there are two.
With --reuse-values, the value is missing.
*/}}
{{- $hasPolicies := .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy" }}
{{- if and (dig "enabled" true (default dict .Values.rolloutGuard)) $hasPolicies }}
{{- range $kind, $version := dict "Pod" "v1" "StatefulSet" "apps/v1" }}
{{- /* These objects have no namespace. */}}
{{- $name := printf "%s.%s.%s" (lower $kind) (include "redoubt.name" $) $.Release.Namespace }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "redoubt.labels" $ | nindent 4 }}
spec:
  paramKind: {apiVersion: {{ $version }}, kind: {{ $kind }}}
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ $.Release.Namespace | quote }}}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
  matchConditions:
    - name: by-the-controller
      expression: >-
        request.userInfo.username in ['system:serviceaccount:kube-system:statefulset-controller', 'system:kube-controller-manager']
    - name: of-a-ready-pod
      expression: >-
        !has(oldObject.metadata.deletionTimestamp) &&
        oldObject.?status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
  validations:
    - message: >-
        another member is not ready, and stopping this one could take the quorum.
        If the pod that is not ready is stuck, delete that one; it returns with the new settings
      {{- if eq $kind "Pod" }}
      expression: >-
        params.metadata.name == oldObject.metadata.name || !has(params.metadata.deletionTimestamp) &&
        params.?status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
      {{- else }}
      # The last three lines ignore an outdated copy of the StatefulSet.
      expression: >-
        params.status.?readyReplicas.orValue(0) >= params.spec.replicas ||
        params.metadata.?annotations[?'redoubt/release'].orValue('') != '{{ include "redoubt.release" $ }}' ||
        !oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.uid == params.metadata.uid) ||
        params.status.?currentRevision != oldObject.metadata.labels[?'controller-revision-hash']
      {{- end }}
{{- range $shard := until (int $.Values.shards) }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: s{{ $shard }}.{{ $name }}
  labels: {{- include "redoubt.labels" $ | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  matchResources:
    objectSelector:
      matchLabels: {{- include "redoubt.shard" (list $ $shard) | nindent 8 }}
  paramRef:
    namespace: {{ $.Release.Namespace | quote }}
    {{- if eq $kind "Pod" }}
    selector:
      matchLabels: {{- include "redoubt.shard" (list $ $shard) | nindent 8 }}
    {{- else }}
    name: {{ include "redoubt.name" $ }}-s{{ $shard }}
    {{- end }}
    parameterNotFoundAction: Allow
{{- end }}
{{- end }}
{{- end }}
