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
    nodejs: "{{ 'erlmcp' in group_names and erlmcp_nodejs == 'distribution' }}"
  register: erlmcp_found

- name: Check the cluster and prepare its secrets
  erlmcp_plan:
  run_once: true
  register: erlmcp_plan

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

- name: Install the distribution's packages
  ansible.builtin.package:
    name: "{{ erlmcp_found.missing_packages }}"
    update_cache: true
  when: erlmcp_found.missing_packages | length > 0
