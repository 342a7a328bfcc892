# Installs, changes and upgrades an erlmcp cluster. See doc/guides/deploy-on-hosts.md.
#
# Servers and rules are applied first, so that no failure keeps a permission in force. They wait for
# the restarts only during an upgrade, or if the running nodes reject them.
#
# A host stores a checksum of its version and settings once its node is ready with them, and a node
# whose checksum differs is restarted. Handlers would forget a restart when a run is interrupted.
#
# Nodes only ever join, except for their first start in a requested bootstrap. Hosts that all lose
# their data therefore wait, instead of forming an empty cluster.
- name: Check everything, and show the plan
  hosts: erlmcp:erlmcp_balancers
  <<: &play
    become: true
    gather_facts: false
    any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: plan}
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: begin}
      when: not ansible_check_mode

# Together, because none of them may become ready without the others.
- name: Start the nodes that are empty or stopped
  hosts: erlmcp_ordered
  <<: *play
  pre_tasks: &unless_checking
    - ansible.builtin.meta: end_play
      when: ansible_check_mode
  tasks:
    - name: Select the nodes to start
      ansible.builtin.include_role: {name: erlmcp, tasks_from: node}
      when: not erlmcp_found.active

- name: Configure the load balancers, one at a time
  hosts: erlmcp_balancers
  serial: 1
  <<: *play
  pre_tasks: *unless_checking
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: balancer}

- name: Restart the nodes that have a new version, setting or secret, one at a time
  hosts: erlmcp_ordered
  serial: 1
  <<: *play
  pre_tasks: *unless_checking
  tasks:
    - name: Select the nodes to restart
      ansible.builtin.include_role: {name: erlmcp, tasks_from: node}
      when: erlmcp_changes.restart and not erlmcp_plan.missing_nodes

- name: In a rotation, remove the old CA from the load balancers
  hosts: erlmcp_balancers
  serial: 1
  <<: *play
  vars: &second_round
    erlmcp_second_round: "{{ not erlmcp_plan.missing_nodes }}"
  pre_tasks: &if_rotating
    - ansible.builtin.meta: end_play
      when: ansible_check_mode or not erlmcp_plan.overlap or erlmcp_plan.missing_nodes | length > 0
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: balancer}

- name: In a rotation, restart the nodes without the old cookie and CA
  hosts: erlmcp_ordered
  serial: 1
  <<: *play
  vars: *second_round
  pre_tasks: *if_rotating
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: node}

- name: Make the remaining changes, which need no restart
  hosts: erlmcp_ordered
  <<: *play
  vars: *second_round
  pre_tasks: *unless_checking
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: finish}
