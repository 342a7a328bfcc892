- name: Select the nodes to restart
  ansible.builtin.include_tasks: node.yml
  when: erlmcp_found.active and erlmcp_found.checksum != erlmcp_checksum and not erlmcp_await_restore | bool
