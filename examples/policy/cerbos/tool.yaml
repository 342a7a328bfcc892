# A Cerbos policy for erlmcp's policy hook; see doc/guides/policy-hook.md.
apiVersion: api.cerbos.dev/v1
resourcePolicy:
  resource: tool
  version: default
  constants:
    local:
      # Servers ignore arguments that they do not know, so each upstream's tools and their arguments
      # are listed. They also paste values into URLs and paths, so each pattern describes the whole
      # value, and no segment can be "..". An empty pattern allows any text.
      tools:
        git:
          log:
            repo: &sandbox '^sandbox-[a-z0-9-]+$'
          push:
            repo: *sandbox
            branch: &segments '^\w[\w.-]*(/\w[\w.-]*)*$'
        github:
          get_file_contents:
            owner: '^acme$'
            repo: *sandbox
            branch: *segments
            path: *segments
          create_or_update_file:
            owner: '^acme$'
            repo: *sandbox
            branch: *segments
            path: *segments
            content: ''
            message: ''
        files:
          read_text_file:
            path: '^/srv/docs(/\w[\w.-]*)+$'
      # Any other argument is required, because the server's default could be anything.
      optional: [branch]
      reasons:
        git: use log or push, with a sandbox-* repo and a plain branch
        github: get or update one file of acme/sandbox-*, with a plain path and branch
        files: use read_text_file, with only a plain path below /srv/docs
  rules:
    - name: listed-tools
      actions: ["tools/call"]
      roles: ["*"]
      effect: EFFECT_ALLOW
      condition:
        match:
          expr: >-
            "admins" in P.attr.groups ||
            (R.attr.upstream in C.tools && R.id in C.tools[R.attr.upstream] &&
            C.tools[R.attr.upstream][R.id].all(name, name in R.attr.arguments || name in C.optional) &&
            R.attr.arguments.all(name, name in C.tools[R.attr.upstream][R.id] &&
            R.attr.arguments[name].matches(C.tools[R.attr.upstream][R.id][name])))
      output:
        when:
          conditionNotMet: >-
            {"reason": R.attr.upstream in C.reasons ? C.reasons[R.attr.upstream] :
            "this upstream is for admins"}
    # This catches only accidents. A caller may be able to get the text in parts, or encoded.
    - name: no-confidential-text
      actions: ["tools/call:result"]
      roles: ["*"]
      effect: EFFECT_ALLOW
      condition:
        match:
          expr: >-
            R.attr.result.content.all(item, !item.text.contains("CONFIDENTIAL")) &&
            (!has(R.attr.result.structuredContent) ||
            R.attr.result.structuredContent.all(name,
            !R.attr.result.structuredContent[name].contains("CONFIDENTIAL")))
      output:
        when:
          conditionNotMet: '{"reason": "the result is marked confidential"}'
