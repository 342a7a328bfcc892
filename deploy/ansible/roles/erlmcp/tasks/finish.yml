- name: Show how to restore
  ansible.builtin.debug:
    msg: >-
      Copy the backups of all hosts to one, and run `sudo erlmcp-admin restore FILE` there, with
      `--packs DIRECTORY` for each host's backups. Do the same on the others, adding `--packs-only`.
      Then run `sudo systemctl start erlmcp` on all, and the playbook without erlmcp_await_restore.
      Repeat any later blocks, and finally let clients in with `sudo erlmcp-admin key reinstate`
      (doc/operations/backups.md).
  run_once: true
  when: erlmcp_await_restore | bool

- name: Leave the nodes stopped
  ansible.builtin.meta: end_play
  when: erlmcp_await_restore | bool

- name: Update the public certificate and the list of members
  erlmcp_send:
    module: erlmcp_files
    deployment: "{{ erlmcp_summary.deployment }}"
    files: "{{ erlmcp_reloaded_files + ([] if inventory_hostname in erlmcp_summary.postponed else erlmcp_startup_files) }}"

- name: Enable the service and scheduled backups
  erlmcp_node:
    state: enabled

- name: Apply the servers and rules
  erlmcp_apply:
  when: not erlmcp_summary.apply_first and inventory_hostname == erlmcp_plan.order[-1]

- name: Update the nodes' copies of the servers and rules
  erlmcp_send:
    module: erlmcp_files
    deployment: "{{ erlmcp_summary.deployment }}"
    files: "{{ erlmcp_plan.revision_files }}"

- name: Show how to connect
  ansible.builtin.debug:
    msg: |-
      URL: {{ erlmcp_url }}/mcp
      CA certificate: {{ 'that of your own certificate' if erlmcp_public_certificate or erlmcp_certbot | bool else erlmcp_plan.secrets_original ~ '/ca.pem' }}
      {{ create_key if erlmcp_node_settings.ERLMCP_MCP_API_KEYS | bool else 'Sign in: ' ~ erlmcp_url }}
  vars:
    create_key: >-
      Create a key: ssh {{ ansible_user ~ '@' if ansible_user | default('') else '' }}{{ ansible_host | default(inventory_hostname) }}
      sudo erlmcp-admin key create --user NAME --groups GROUP --expires 90d
  run_once: true

- name: Show what is left to do
  ansible.builtin.debug:
    msg: "{{ erlmcp_summary.reminders }}"
  run_once: true
  when: erlmcp_summary.reminders | length > 0

# A script must not conclude that a new setting or version is in force.
- name: Report the pending restarts
  ansible.builtin.fail:
    msg: >-
      The servers, rules and certificates are applied, but {{ erlmcp_summary.postponed | join(', ') }} cannot restart without
      {{ erlmcp_plan.missing_nodes | join(', ') }}. New versions, settings and rotations are pending. Run the playbook again
      when all nodes are back.
  run_once: true
  when: erlmcp_summary.postponed | length > 0
