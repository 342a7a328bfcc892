- name: Configure HAProxy
  erlmcp_files:
    group: root
    files:
      - {dest: /etc/haproxy/erlmcp-ca.pem, src: "{{ erlmcp_plan.secrets }}/ca.pem"}
      - {dest: /etc/haproxy/mcp.pem, src: "{{ erlmcp_plan.public_certificate }}"}
      - {dest: /etc/haproxy/mcp.pem.key, src: "{{ erlmcp_plan.public_key }}", mode: "0600"}
      - dest: /etc/haproxy/haproxy.cfg
        content: >-
          {{ lookup('file', role_path ~ '/../../../balancers/haproxy-tls.cfg')
             | erlmcp_haproxy(erlmcp_found.addresses, erlmcp_settings.ERLMCP_HTTP_PORT | default(8080), erlmcp_public_port) }}
    activate:
      - haproxy -c -f /etc/haproxy/haproxy.cfg
      - systemctl reload-or-restart haproxy
  register: erlmcp_haproxy

- name: Enable HAProxy
  ansible.builtin.systemd: {name: haproxy, enabled: true, state: started}
  when: not erlmcp_found.haproxy_enabled

# A reload reports success even if the new process cannot listen.
- name: Wait until HAProxy listens
  ansible.builtin.wait_for: {port: "{{ erlmcp_public_port }}", timeout: 30}
  when: erlmcp_haproxy is changed
