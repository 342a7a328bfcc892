- name: Configure HAProxy, and make a request through it
  erlmcp_send:
    module: erlmcp_balancer
    deployment: "{{ erlmcp_summary.deployment }}"
    files: "{{ erlmcp_balancer_files }}"
    port: "{{ erlmcp_public_port }}"
    nodes_serve: "{{ erlmcp_plan.serves_before_restarts }}"
  # Hosts that await a restore have no node to send the request to.
  when: inventory_hostname not in erlmcp_plan.unreachable_hosts and not erlmcp_await_restore | bool
