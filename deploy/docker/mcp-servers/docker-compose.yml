# Three nodes in front of MCP servers that are programs for Node.js. `make image-nodejs` makes the image;
# doc/operations/docker.md explains.
#
# From the environment, or a file .env beside this one:
#   ERLANG_COOKIE   the cluster's secret (needed)
#   MCP_SERVERS     folder with mcp.json, the file of servers (./servers)
#   ERLMCP_VERSION  tag of the image (latest)
#
# HTTP is published to this host alone, 8080 to 8082, one port a node: /mcp, /health, /metrics.

x-node: &node
  image: erlmcp:${ERLMCP_VERSION:-latest}-nodejs
  restart: on-failure
  networks: [cluster]
  cap_drop: [ALL]
  read_only: true
  tmpfs: [/tmp]
  stop_grace_period: 15s

x-environment: &environment
  ERLANG_COOKIE: ${ERLANG_COOKIE:?is the secret of the cluster and has to be set}
  ERLMCP_SEED_NODES: erlmcp@mcp1,erlmcp@mcp2,erlmcp@mcp3
  # Through a published port even this host's own clients come from outside the container.
  ERLMCP_MCP_OPEN: "true"
  ERLMCP_MCP_CONFIG: /etc/erlmcp/mcp.json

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
