# In the namespace erlmcp-prod, these values yield the names that RB-010 uses, such as
# erlmcp-0.erlmcp-prod.erlmcp-prod.svc.cluster.local. The names identify the members, so they cannot
# be applied to an existing release.
name: erlmcp
service:
  headlessName: erlmcp-prod
