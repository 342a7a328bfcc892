# Nothing here changes a host or the operator's files.

- name: Check Ansible's configuration
  ansible.builtin.fail:
    msg: >-
      Add inject_facts_as_vars = false to [defaults] in your ansible.cfg, as in deploy/ansible/example.
      Otherwise, a compromised host can change Ansible's variables, including its SSH options.
  when: lookup('config', 'INJECT_FACTS_AS_VARS')
  run_once: true

# Ansible's own error for a bad template would print all of the settings, with Vault's values decrypted.
- name: Evaluate the settings
  ansible.builtin.assert:
    that: erlmcp_settings | combine({}) | to_json | length > 0
  no_log: true
  ignore_errors: true
  register: erlmcp_evaluation

- name: Report settings that cannot be evaluated
  ansible.builtin.fail:
    msg: >-
      Cannot evaluate erlmcp_settings. Check its templates for undefined variables, and supply the Vault
      password if it needs one. The details are hidden because they can contain secrets.
  when: erlmcp_evaluation is failed

- name: Inspect the hosts
  erlmcp_inspect:
    nodes: "{{ erlmcp_nodes.values() | list }}"
    balancer: "{{ 'erlmcp_balancers' in group_names }}"
    nodejs: "{{ erlmcp_nodejs if 'erlmcp' in group_names else 'none' }}"
    certbot_dir: "{{ erlmcp_certbot_dir }}"
  register: erlmcp_found
  # The plan treats a host that fails, for example with a full disk, like an unreachable one.
  ignore_unreachable: true
  ignore_errors: true
  any_errors_fatal: false

- name: Check the cluster and prepare its secrets
  erlmcp_plan:
  run_once: true
  register: erlmcp_plan

- name: Continue without the unreachable hosts
  ansible.builtin.meta: end_host
  when: inventory_hostname in erlmcp_plan.unreachable_hosts

- name: Check that adopting a node loses none of its settings
  ansible.builtin.fail:
    msg: >-
      /etc/erlmcp/erlmcp.env sets {{ lost | join(', ') }}, but the inventory does not.
      Add them to erlmcp_settings, or remove them from that file.
  vars:
    lost: "{{ erlmcp_found.manual_settings | difference(erlmcp_join_settings | combine(erlmcp_node_settings) | list) }}"
  when: "'erlmcp' in group_names and erlmcp_found.manual_settings | length > 0 and lost | length > 0"

- name: Order the nodes, with the leader last
  ansible.builtin.add_host:
    name: "{{ item }}"
    groups: erlmcp_ordered
  loop: "{{ erlmcp_plan.order }}"
  changed_when: false

- name: Compare the files, and validate new settings
  erlmcp_send:
    module: erlmcp_compare
    files: >-
      {{ (erlmcp_startup_files + erlmcp_reloaded_files + erlmcp_plan.revision_files if 'erlmcp' in group_names else [])
         + (erlmcp_balancer_files if 'erlmcp_balancers' in group_names else []) }}
    restart: "{{ restart }}"
    validate: "{{ validate }}"
    package: "{{ erlmcp_plan.package.path if validate | bool and erlmcp_found.package != erlmcp_plan.package.checksum else '' }}"
    installs_programs: >-
      {{ validate | bool and (erlmcp_found.missing_packages | length > 0 or erlmcp_found.path != erlmcp_node_settings.PATH) }}
  vars:
    restart: "{{ 'erlmcp' in group_names and erlmcp_found.active and erlmcp_found.checksum != erlmcp_checksum }}"
    validate: "{{ restart | bool or ('erlmcp' in group_names and not erlmcp_found.active and erlmcp_found.version != '') }}"
  register: erlmcp_changes

- name: Try the servers and rules
  erlmcp_apply:
  check_mode: true
  when: erlmcp_plan.serving and inventory_hostname == erlmcp_plan.order[-1]
  register: erlmcp_preview

- name: Complete the plan
  erlmcp_summarize:
  run_once: true
  register: erlmcp_summary

- name: Show the plan
  ansible.builtin.debug:
    msg: "{{ erlmcp_summary.text }}"
  run_once: true
