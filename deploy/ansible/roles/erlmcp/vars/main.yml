# Derived values. erlmcp_found and erlmcp_plan are the results of the tasks in ../tasks/plan.yml.
erlmcp_nodes: "{{ groups.erlmcp | erlmcp_node_names(hostvars) }}"
# This selects a private key, so it comes from the names that the plan has checked.
erlmcp_host: "{{ erlmcp_plan.names[inventory_hostname].split('@')[1] }}"
erlmcp_url: "https://{{ erlmcp_public_name }}{{ '' if erlmcp_public_port | int == 443 else ':' ~ erlmcp_public_port }}"
erlmcp_nodejs_dir: /usr/local/lib/erlmcp-nodejs/{{ erlmcp_plan.nodejs.checksum[:12] }}
erlmcp_certbot_dir: /etc/letsencrypt/live/{{ erlmcp_public_name }}

# A rotation restarts the nodes twice. In the first round, they also accept these previous secrets.
erlmcp_is_second_round: "{{ erlmcp_second_round | default(false) }}"
erlmcp_overlap: "{{ [] if erlmcp_is_second_round | bool else erlmcp_plan.overlap }}"
erlmcp_trusted_cas: |
  {{ lookup('file', erlmcp_plan.secrets ~ '/ca.pem') }}
  {{ lookup('file', erlmcp_plan.secrets ~ '/previous/ca.pem') if 'ca.pem' in erlmcp_overlap else '' }}

# Certbot renews a certificate between runs, so only the node on the same host can watch it.
erlmcp_watches_public: >-
  {{ 'erlmcp_balancers' in group_names if erlmcp_certbot | bool
     else erlmcp_public_certificate != '' or groups.erlmcp_balancers | default([]) | length > 0 }}

erlmcp_base_settings:
  ERLMCP_NODE_NAME: "{{ erlmcp_plan.names[inventory_hostname] }}"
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
erlmcp_node_settings: >-
  {{ erlmcp_base_settings | combine(
       {'ERLMCP_PUBLIC_CERT_FILE': '/etc/erlmcp/tls/public.pem'} if erlmcp_watches_public | bool else {},
       {'ERLMCP_PREVIOUS_COOKIE': lookup('file', erlmcp_plan.secrets ~ '/previous/cookie')} if 'cookie' in erlmcp_overlap else {},
       erlmcp_settings) }}

# Only an empty node uses these, so a change needs no restart. With "voter", hosts that have all lost
# their data never form a new cluster by themselves.
erlmcp_join_settings:
  ERLMCP_SEED_NODES: "{{ erlmcp_plan.names.values() | join(',') }}"
  ERLMCP_JOIN: "{{ 'no' if erlmcp_forming | default(false) else 'voter' }}"

erlmcp_drop_in: |
  {{ lookup('file', role_path ~ '/../../../systemd/erlmcp-mcp-servers.conf') }}

# A running node reloads these.
erlmcp_reloaded_settings: [ERLMCP_HTTP_TRUSTED_PROXIES]

# Covers everything that needs a restart. A host stores it once its node is ready, so the next run
# continues an interrupted one.
erlmcp_checksum: >-
  {{ [erlmcp_node_settings | dict2items | rejectattr('key', 'in', erlmcp_reloaded_settings) | list | items2dict,
      erlmcp_trusted_cas, erlmcp_plan.package.checksum, erlmcp_plan.extra_checksum, erlmcp_drop_in]
     | to_json(sort_keys=true) | hash('sha256') }}

# While a restart is pending, these change only with the node stopped. The files on a host therefore
# show which cookie and CA its node uses.
erlmcp_startup_files: "{{ erlmcp_own_startup_files + erlmcp_plan.extra_files }}"
erlmcp_own_startup_files:
  - {dest: /etc/erlmcp/erlmcp.env, content: "{{ erlmcp_join_settings | combine(erlmcp_node_settings) | erlmcp_environment }}"}
  - {dest: /etc/erlmcp/tls/ca.pem, content: "{{ erlmcp_trusted_cas }}", mode: "0644"}
  - {dest: /etc/systemd/system/erlmcp.service.d/mcp-servers.conf, content: "{{ erlmcp_drop_in }}", mode: "0644"}

erlmcp_reloaded_files: >-
  {{ erlmcp_key_files
     + ([erlmcp_plan.public_certificate | combine({'dest': '/etc/erlmcp/tls/public.pem'})] if erlmcp_watches_public | bool else []) }}
erlmcp_key_files:
  - {dest: /etc/erlmcp/secrets.key, src: "{{ erlmcp_plan.secrets }}/secrets.key"}
  - {dest: /etc/erlmcp/tls/node.pem, src: "{{ erlmcp_plan.secrets }}/{{ erlmcp_host }}.pem"}
  - {dest: /etc/erlmcp/tls/node.key, src: "{{ erlmcp_plan.secrets }}/{{ erlmcp_host }}.key"}

erlmcp_proxy_nodes: "{{ groups.erlmcp | intersect(groups.erlmcp_balancers) | map('extract', erlmcp_nodes) | list }}"
erlmcp_balancer_files: >-
  {{ (erlmcp_haproxy_files + ([erlmcp_certbot_hook] if erlmcp_certbot | bool else [])) | map('combine', {'group': 'root'}) | list }}
erlmcp_haproxy_files:
  - {dest: /etc/haproxy/erlmcp-ca.pem, content: "{{ erlmcp_trusted_cas }}"}
  - "{{ erlmcp_plan.public_certificate | combine({'dest': '/etc/haproxy/mcp.pem'}) }}"
  - "{{ erlmcp_plan.public_key | combine({'dest': '/etc/haproxy/mcp.pem.key', 'mode': '0600'}) }}"
  - {dest: /etc/haproxy/cut-off.lua, src: "{{ role_path }}/../../../balancers/cut-off.lua"}
  - dest: /etc/haproxy/haproxy.cfg
    content: >-
      {{ lookup('file', role_path ~ '/../../../balancers/haproxy-hosts.cfg.in')
         | erlmcp_haproxy(erlmcp_found.addresses, erlmcp_settings.ERLMCP_HTTP_PORT | default(8080), erlmcp_public_port,
                          erlmcp_proxy_nodes if 'erlmcp' in group_names else []) }}
  # Tells the hook which certificate to install, and turns it off along with erlmcp_certbot.
  - {dest: /var/lib/erlmcp-ansible/certbot, content: "{{ erlmcp_certbot_dir if erlmcp_certbot | bool else 'off' }}"}
erlmcp_certbot_hook: {dest: /etc/letsencrypt/renewal-hooks/deploy/erlmcp, src: "{{ role_path }}/files/certbot-hook.sh", mode: "0755"}
