# Brings one node to the inventory's version and settings. Slow transfers come before the stop.
- name: Upload erlmcp
  ansible.builtin.copy:
    src: "{{ erlmcp_plan.package.path }}"
    dest: /var/lib/erlmcp-ansible/
    mode: "0644"
  diff: false
  register: erlmcp_upload
  when: erlmcp_found.package != erlmcp_plan.package.checksum and not erlmcp_is_second_round | bool

- name: Download its dependencies
  erlmcp_packages:
    names: ["{{ erlmcp_upload.dest }}"]
    download_only: true
  when: erlmcp_upload is not skipped and erlmcp_upload.dest.endswith('.deb')

- name: Install Node.js from its archive
  when: erlmcp_plan.nodejs is not none and not erlmcp_is_second_round | bool
  block:
    - name: Create the directory for Node.js
      ansible.builtin.file: {path: "{{ erlmcp_nodejs_dir }}", state: directory, mode: "0755"}
    - name: Unpack Node.js
      ansible.builtin.unarchive:
        src: "{{ erlmcp_plan.nodejs.path }}"
        dest: "{{ erlmcp_nodejs_dir }}"
        extra_opts: [--strip-components=1, --no-same-owner]

- name: Drain and stop the node, once the cluster can spare it
  erlmcp_node:
    state: stopped
    deployment: "{{ erlmcp_summary.deployment }}"
    wait_seconds: "{{ erlmcp_wait_seconds }}"
  when: erlmcp_found.active or erlmcp_is_second_round | bool

- name: Install erlmcp
  erlmcp_node:
    state: installed
    deployment: "{{ erlmcp_summary.deployment }}"
    package: "{{ erlmcp_upload.dest }}"
  when: erlmcp_upload is not skipped

# A member receives new servers and rules only after the cluster has accepted them.
- name: Configure the node
  erlmcp_send:
    module: erlmcp_files
    deployment: "{{ erlmcp_summary.deployment }}"
    files: "{{ erlmcp_startup_files + erlmcp_reloaded_files + ([] if erlmcp_found.seeded else erlmcp_plan.revision_files) }}"
  vars:
    erlmcp_forming: "{{ erlmcp_plan.bootstrap }}"

# No setting names it any more, so the sandbox would not hide it.
- name: Delete the key that erlmcp init has issued
  ansible.builtin.file: {path: /etc/erlmcp/node.key, state: absent}
  when: erlmcp_found.has_key_from_init

# Separate from the wait, because Ansible runs a task on only five hosts at a time.
- name: Start the node
  erlmcp_node:
    state: started
  when: not erlmcp_await_restore | bool

- name: Wait until the node is ready
  erlmcp_node:
    state: ready
    wait_seconds: "{{ erlmcp_wait_seconds }}"
    checksum: "{{ erlmcp_checksum }}"
  when: not erlmcp_await_restore | bool
