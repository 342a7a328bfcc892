# Derived values. erlmcp_found and erlmcp_plan are the results of the tasks in ../tasks/plan.yml.
erlmcp_nodes: "{{ groups.erlmcp | erlmcp_node_names(hostvars) }}"
erlmcp_host: "{{ erlmcp_nodes[inventory_hostname].split('@')[1] }}"
erlmcp_url: "https://{{ erlmcp_public_name }}{{ '' if erlmcp_public_port | int == 443 else ':' ~ erlmcp_public_port }}"
erlmcp_nodejs_dir: /usr/local/lib/erlmcp-nodejs/{{ erlmcp_plan.nodejs.checksum[:12] }}

erlmcp_base_settings:
  ERLMCP_NODE_NAME: "{{ erlmcp_nodes[inventory_hostname] }}"
  ERLMCP_HTTP_TLS_CERT_FILE: /etc/erlmcp/tls/node.pem
  ERLMCP_HTTP_TLS_KEY_FILE: /etc/erlmcp/tls/node.key
  ERLMCP_DIST_TLS_CERT_FILE: /etc/erlmcp/tls/node.pem
  ERLMCP_DIST_TLS_KEY_FILE: /etc/erlmcp/tls/node.key
  ERLMCP_DIST_TLS_CA_FILE: /etc/erlmcp/tls/ca.pem
  ERLMCP_SECRETS_KEY_FILE: /etc/erlmcp/secrets.key
  ERLMCP_MCP_SERVERS_FILE: /etc/erlmcp/servers.json
  ERLMCP_MCP_RULES_FILE: /etc/erlmcp/rules.json
  ERLMCP_MCP_FILES_SEED_ONLY: true
  ERLMCP_MCP_API_KEYS: true
  ERLMCP_ACCOUNT_URL: "{{ erlmcp_url }}"
  ERLMCP_MCP_ALLOWED_HOSTS: "{{ erlmcp_public_name }}"
  ERLMCP_HTTP_TRUSTED_PROXIES: "{{ erlmcp_plan.proxies | join(',') }}"
  ERLMCP_AUDIT_LOG: /var/log/erlmcp/audit.jsonl
  PATH: "{{ erlmcp_nodejs_dir ~ '/bin:' if erlmcp_plan.nodejs else '' }}/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
  ERLANG_COOKIE: "{{ lookup('file', erlmcp_plan.secrets ~ '/cookie') }}"
erlmcp_node_settings: "{{ erlmcp_base_settings | combine(erlmcp_settings) }}"

# Only an empty node uses these, so a change needs no restart. With "voter", hosts that have all lost
# their data never form a new cluster by themselves.
erlmcp_join_settings:
  ERLMCP_SEED_NODES: "{{ erlmcp_nodes.values() | join(',') }}"
  ERLMCP_JOIN: "{{ 'no' if erlmcp_forming | default(false) else 'voter' }}"

erlmcp_drop_in: "{{ role_path }}/../../../systemd/erlmcp-mcp-servers.conf"

# Covers everything that needs a restart. A host stores it once its node is ready, so the next run
# continues an interrupted one.
erlmcp_checksum: >-
  {{ [erlmcp_node_settings, erlmcp_plan.package.checksum, erlmcp_plan.extra_checksum, lookup('file', erlmcp_drop_in)]
     | to_json(sort_keys=true) | hash('sha256') }}

erlmcp_node_files:
  - {dest: /etc/erlmcp/erlmcp.env, content: "{{ erlmcp_join_settings | combine(erlmcp_node_settings) | erlmcp_environment }}"}
  - {dest: /etc/erlmcp/secrets.key, src: "{{ erlmcp_plan.secrets }}/secrets.key"}
  - {dest: /etc/erlmcp/tls/ca.pem, src: "{{ erlmcp_plan.secrets }}/ca.pem", mode: "0644"}
  - {dest: /etc/erlmcp/tls/node.pem, src: "{{ erlmcp_plan.secrets }}/{{ erlmcp_host }}.pem"}
  - {dest: /etc/erlmcp/tls/node.key, src: "{{ erlmcp_plan.secrets }}/{{ erlmcp_host }}.key"}
  - {dest: /etc/systemd/system/erlmcp.service.d/mcp-servers.conf, src: "{{ erlmcp_drop_in }}", mode: "0644"}
