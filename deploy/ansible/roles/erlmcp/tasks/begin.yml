- name: Save the secrets and the number of this deployment
  erlmcp_save:
  run_once: true

- name: Record the deployment on the hosts
  erlmcp_claim:
    found: "{{ erlmcp_found.deployment }}"
    deployment: "{{ erlmcp_summary.deployment }}"
  when: erlmcp_found.deployment != erlmcp_summary.deployment
  register: erlmcp_claim
  # Only another run prevents the apply. Other failures, such as a full disk, are reported after it.
  ignore_unreachable: true
  ignore_errors: true
  any_errors_fatal: false

- name: Give way to another run
  ansible.builtin.fail:
    msg: "{{ erlmcp_claim.msg }}"
  when: erlmcp_claim.superseded | default(false)

# A permission must not stay in force because a later step fails.
- name: Apply the servers and rules
  erlmcp_apply:
  when: erlmcp_summary.apply_first and inventory_hostname == erlmcp_plan.order[-1]

- name: Report the hosts that did not record the deployment
  ansible.builtin.fail:
    msg: "Cannot record the deployment: {{ erlmcp_claim.msg }}"
  when: erlmcp_claim is failed or erlmcp_claim is unreachable

# Before the rest, because neither HAProxy nor a starting node accepts an expired certificate.
- name: Update the certificates and the secrets key of the running nodes
  erlmcp_send:
    module: erlmcp_files
    deployment: "{{ erlmcp_summary.deployment }}"
    files: "{{ erlmcp_key_files }}"
  when:
    - "'erlmcp' in group_names and erlmcp_found.active"
    - erlmcp_key_files | map(attribute='dest') | intersect(erlmcp_changes.paths) | length > 0

- name: Install the distribution's packages with APT
  erlmcp_packages:
    names: "{{ erlmcp_found.missing_packages }}"
  when: erlmcp_found.missing_packages | length > 0 and erlmcp_found.has_apt

- name: Install the distribution's packages
  ansible.builtin.package:
    name: "{{ erlmcp_found.missing_packages }}"
    update_cache: true
  when: erlmcp_found.missing_packages | length > 0 and not erlmcp_found.has_apt
