- name: Show how to restore
  ansible.builtin.debug:
    msg: Restore the backup on one host and start erlmcp there (RB-007). Then run the playbook without erlmcp_await_restore.
  run_once: true
  when: erlmcp_await_restore | bool

- name: Leave the nodes stopped
  ansible.builtin.meta: end_play
  when: erlmcp_await_restore | bool

- name: Update the certificates and the list of members
  erlmcp_files:
    group: erlmcp
    files: "{{ erlmcp_node_files + erlmcp_plan.extra_files }}"

- name: Enable the service and scheduled backups
  erlmcp_node:
    state: enabled

- name: Apply the servers and rules
  erlmcp_apply:
    files: "{{ erlmcp_plan.revision_files }}"
    record: "{{ erlmcp_plan.revision_record }}"
    if_revision: "{{ erlmcp_if_revision }}"
    allow_lockout: "{{ erlmcp_allow_lockout }}"
  run_once: true

- name: Update the nodes' copies of the servers and rules
  erlmcp_files:
    group: erlmcp
    files: "{{ erlmcp_plan.revision_files }}"

- name: Show how to connect
  ansible.builtin.debug:
    msg: |-
      URL: {{ erlmcp_url }}/mcp
      CA certificate: {{ 'that of your own certificate' if erlmcp_public_certificate else erlmcp_plan.secrets ~ '/ca.pem' }}
      {{ create_key if erlmcp_node_settings.ERLMCP_MCP_API_KEYS | bool else 'Sign in: ' ~ erlmcp_url }}
  vars:
    create_key: >-
      Create a key: ssh {{ ansible_user ~ '@' if ansible_user | default('') else '' }}{{ ansible_host | default(inventory_hostname) }}
      sudo erlmcp-admin key create --user NAME --groups GROUP --expires 90d
  run_once: true
