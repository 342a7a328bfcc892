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
