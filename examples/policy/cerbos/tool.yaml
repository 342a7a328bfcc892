# A Cerbos policy for erlmcp's policy hook; see doc/guides/policy-hook.md.
apiVersion: api.cerbos.dev/v1
resourcePolicy:
  resource: tool
  version: default
  rules:
    # Servers ignore arguments that they do not know, so the tools and their arguments are listed.
    # They also paste values into URLs and paths, so each pattern describes the whole value, and no
    # segment can be "..".
    - name: sandbox-repositories
      actions: ["tools/call"]
      roles: ["*"]
      effect: EFFECT_ALLOW
      condition:
        match:
          expr: >-
            "admins" in P.attr.groups ||
            (R.attr.upstream == "git" && R.id in ["log", "push"] &&
            has(R.attr.arguments.repo) &&
            R.attr.arguments.repo.matches(r"^sandbox-[a-z0-9-]+$") &&
            R.attr.arguments.all(name, name == "repo" ||
            (R.id == "push" && name == "branch" &&
            R.attr.arguments.branch.matches(r"^\w[\w.-]*(/\w[\w.-]*)*$"))))
      output:
        when:
          conditionNotMet: '{"reason": "use log or push, with a sandbox-* repo and a plain branch"}'
    # This catches only accidents. A caller may be able to get the text in parts, or encoded.
    - name: no-confidential-text
      actions: ["tools/call:result"]
      roles: ["*"]
      effect: EFFECT_ALLOW
      condition:
        match:
          expr: >-
            R.attr.result.content.all(item, !item.text.contains("CONFIDENTIAL")) &&
            !has(R.attr.result.structuredContent)
      output:
        when:
          conditionNotMet: '{"reason": "the result is marked confidential"}'
