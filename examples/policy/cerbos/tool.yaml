# A Cerbos policy for erlmcp's policy hook; see doc/guides/policy-hook.md.
apiVersion: api.cerbos.dev/v1
resourcePolicy:
  resource: tool
  version: default
  rules:
    - name: sandbox-repositories
      actions: ["tools/call"]
      roles: ["*"]
      effect: EFFECT_ALLOW
      condition:
        match:
          expr: '"admins" in P.attr.groups || R.attr.arguments.repo.startsWith("sandbox-")'
      output:
        when:
          conditionNotMet: '{"reason": "only sandbox-* repositories are allowed"}'
    - name: no-confidential-text
      actions: ["tools/call:result"]
      roles: ["*"]
      effect: EFFECT_ALLOW
      condition:
        match:
          expr: 'R.attr.result.content.all(item, !item.text.contains("CONFIDENTIAL"))'
      output:
        when:
          conditionNotMet: '{"reason": "the result is marked confidential"}'
