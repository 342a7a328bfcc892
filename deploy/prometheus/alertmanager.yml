# Routes erlmcp's alerts so that maintenance pages nobody; see doc/operations/monitoring.md.
route:
  receiver: ticket
  group_by: [job, alertname]
  group_wait: 10s
  routes:
    # RB-010 defines these two as critical, but they fire whenever one member is stopped. Their
    # serious causes page through ErlmcpTwoClusters, ErlmcpNodeFenced, ErlmcpNoNodeServing and
    # ErlmcpMemberMissing. This route must come first.
    - matchers: ['alertname=~"SplitBrainDetected|ErlangNodeDown"']
      receiver: ticket
    - matchers: ['severity="critical"']
      receiver: page

# Replace the webhooks with your pager and your ticket system or chat.
receivers:
  - name: page
    webhook_configs:
      - url: https://alerts.example.com/page
  - name: ticket
    webhook_configs:
      - url: https://alerts.example.com/ticket
