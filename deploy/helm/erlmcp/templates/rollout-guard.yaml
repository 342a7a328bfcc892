{{- if include "erlmcp.hasRolloutGuard" . }}
{{- $members := include "erlmcp.name" . }}
{{- $name := printf "%s.%s.rollout-guard" $members .Release.Namespace }}
{{- /* From Kubernetes 1.37 on, the StatefulSet controller deletes all outdated pods that are not
available, whatever maxUnavailable says. A fenced member is unready on purpose, so a rollout that is
held back would pass on to it, and the loss of a quorum would replace all pods at once.

This policy makes the controller wait, as earlier versions do. The controller retries, so nothing has
to step a partition or delete pods, and every tool that starts a rollout is covered.

Each of the members' pods is a parameter, and any of them can deny the deletion. The StatefulSet would
not do: its status lags, and the API server stops watching that kind for good when a policy is deleted. */}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{- $metadata := omit (include "erlmcp.metadata" (list . $name) | fromYaml).metadata "namespace" }}
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  failurePolicy: Fail
  paramKind: {apiVersion: v1, kind: Pod}
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    objectSelector:
      matchLabels:
        app: {{ $members }}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE]}
  matchConditions:
    - name: by-the-controller
      expression: >-
        request.userInfo.username in
        ['system:serviceaccount:kube-system:statefulset-controller', 'system:kube-controller-manager']
    # A pod that has ended must be deleted before it can run again.
    - name: has-not-ended
      expression: "!(oldObject.status.?phase.orValue('') in ['Failed', 'Succeeded'])"
  variables:
    - name: isUp
      expression: >-
        !has(params.metadata.deletionTimestamp) &&
        params.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
    # Ordinals have one digit.
    - name: isHigher
      expression: params.metadata.name > oldObject.metadata.name
    # A pod that was already unready, or was deleted, is replaced out of turn.
    - name: isNewer
      expression: >-
        params.metadata.labels['controller-revision-hash'] != oldObject.metadata.labels['controller-revision-hash'] &&
        params.metadata.creationTimestamp > oldObject.metadata.creationTimestamp
  validations:
    - expression: variables.isUp || !(variables.isHigher || variables.isNewer)
      messageExpression: "'the rollout waits until ' + params.metadata.name + ' is ready'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  paramRef:
    namespace: {{ .Release.Namespace | quote }}
    selector:
      matchLabels:
        app: {{ $members }}
    parameterNotFoundAction: Allow
{{- end }}
