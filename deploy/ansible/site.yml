# Installs, changes and upgrades an erlmcp cluster. See doc/guides/deploy-on-hosts.md.
- name: Check the hosts and the secrets
  hosts: erlmcp:erlmcp_balancers
  <<: &play
    become: true
    gather_facts: false
    any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: plan}

# Together, because none of them may become ready without the others.
- name: Start the nodes that are empty or stopped
  hosts: erlmcp_ordered
  <<: *play
  tasks:
    - name: Select the nodes to start
      ansible.builtin.include_role: {name: erlmcp, tasks_from: node}
      when: not erlmcp_found.active

- name: Configure the load balancers, one at a time
  hosts: erlmcp_balancers
  serial: 1
  <<: *play
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: balancer}

- name: Restart the nodes that have a new version or setting, one at a time
  hosts: erlmcp_ordered
  serial: 1
  <<: *play
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: restart}

- name: Make the changes that need no restart
  hosts: erlmcp_ordered
  <<: *play
  tasks:
    - ansible.builtin.import_role: {name: erlmcp, tasks_from: finish}
