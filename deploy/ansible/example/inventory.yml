# deploy/ansible/roles/erlmcp/defaults/main.yml describes all variables.
all:
  vars:
    erlmcp_public_name: mcp.example.com
    erlmcp_package: erlmcp_0.12.0_amd64.deb
    erlmcp_nodejs: node-v26.15.1-linux-x64.tar.xz
  children:
    erlmcp:
      hosts:
        node1.example.com:
        node2.example.com:
        node3.example.com:
    # HAProxy runs on every node. To give it its own hosts, list them here instead.
    erlmcp_balancers:
      children:
        erlmcp:
