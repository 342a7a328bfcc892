# Three nodes with sandboxed npx and uvx upstreams. To build the image, see doc/operations/docker.md.
#
# Variables, read from the environment or from .env in this directory:
#   ERLANG_COOKIE   the cluster's secret (required)
#   MCP_SERVERS     directory containing servers.json, which lists the upstreams (./servers)
#   ERLMCP_VERSION  tag of the image (latest)
#
# An edit of servers.json takes effect when you apply it:
#   docker exec mcp1 erlmcp-admin apply --servers /etc/erlmcp/servers.json
#
# HTTP is published on loopback only, one port per node (8080 to 8082): /mcp, /health, /metrics.

x-node: &node
  image: erlmcp:${ERLMCP_VERSION:-latest}-nodejs
  restart: on-failure
  networks: [cluster]
  cap_drop: [ALL]
  read_only: true
  tmpfs: [/tmp]
  stop_grace_period: 315s # drain_timeout (300 s), and time to exit

x-environment: &environment
  ERLANG_COOKIE: ${ERLANG_COOKIE:?must be set to the cluster secret}
  ERLMCP_SEED_NODES: erlmcp@mcp1,erlmcp@mcp2,erlmcp@mcp3
  # Connections through a published port appear remote, even when they come from this host.
  ERLMCP_MCP_ALLOW_ANONYMOUS: "true"
  ERLMCP_MCP_SERVERS_FILE: /etc/erlmcp/servers.json

services:
  mcp1:
    <<: *node
    container_name: mcp1
    hostname: mcp1
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@mcp1
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["data1:/opt/erlmcp/data", "cache1:/var/cache/erlmcp", "${MCP_SERVERS:-./servers}:/etc/erlmcp:ro"]

  mcp2:
    <<: *node
    container_name: mcp2
    hostname: mcp2
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@mcp2
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["data2:/opt/erlmcp/data", "cache2:/var/cache/erlmcp", "${MCP_SERVERS:-./servers}:/etc/erlmcp:ro"]

  mcp3:
    <<: *node
    container_name: mcp3
    hostname: mcp3
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@mcp3
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["data3:/opt/erlmcp/data", "cache3:/var/cache/erlmcp", "${MCP_SERVERS:-./servers}:/etc/erlmcp:ro"]

networks:
  cluster:
    name: erlmcp-mcp

volumes:
  data1:
  data2:
  data3:
  cache1:
  cache2:
  cache3:
