# Three nodes with the names of RB-008: containers erlmcp, erlmcp-node2 and erlmcp-node3 on the
# network erlmcp-network. `make image` makes the image; doc/operations/docker.md explains.
#
# From the environment, or a file .env beside this one:
#   ERLANG_COOKIE       the cluster's secret (needed)
#   ERLMCP_QUORUM_SIZE  total number of nodes (3)
#   SHUTDOWN_DELAY      seconds that a minority waits before it stops (10)
#   FORCE_SHUTDOWN      true: a minority really stops (false)
#   ERLMCP_MCP_OPERATOR true: MCP clients find the state of the cluster, and the runbooks (false)
#   ERLMCP_VERSION      tag of the image (latest)
#
# HTTP is published to this host alone, 8080 to 8082, one port a node: /mcp, /health, /metrics.

x-node: &node
  image: erlmcp:${ERLMCP_VERSION:-latest}
  # A crashed node comes back. A node that ended by its own decision (minority, stop, removed)
  # ends with 0, and stays down until it is started.
  restart: on-failure
  networks: [cluster]
  # What tc and ping are given by their file capabilities; the node itself has none.
  cap_drop: [ALL]
  cap_add: [NET_ADMIN, NET_RAW]
  read_only: true
  tmpfs: [/tmp]
  # Time to hand leadership over before a stop.
  stop_grace_period: 15s
  healthcheck:
    test: ["CMD", "/opt/erlmcp/scripts/check-partition.sh"]
    interval: 30s
    timeout: 10s
    retries: 3
    start_period: 60s

x-environment: &environment
  ERLANG_COOKIE: ${ERLANG_COOKIE:?is the secret of the cluster and has to be set}
  ERLMCP_SEED_NODES: erlmcp@erlmcp,erlmcp@erlmcp-node2,erlmcp@erlmcp-node3
  ERLMCP_QUORUM_SIZE: ${ERLMCP_QUORUM_SIZE:-3}
  SHUTDOWN_DELAY: ${SHUTDOWN_DELAY:-10}
  FORCE_SHUTDOWN: ${FORCE_SHUTDOWN:-false}
  # Through a published port even this host's own clients come from outside the container.
  ERLMCP_MCP_OPEN: "true"
  ERLMCP_MCP_OPERATOR: ${ERLMCP_MCP_OPERATOR:-false}

services:
  erlmcp:
    <<: *node
    container_name: erlmcp
    hostname: erlmcp
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@erlmcp
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["data1:/opt/erlmcp/data"]

  erlmcp-node2:
    <<: *node
    container_name: erlmcp-node2
    hostname: erlmcp-node2
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@erlmcp-node2
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["data2:/opt/erlmcp/data"]

  erlmcp-node3:
    <<: *node
    container_name: erlmcp-node3
    hostname: erlmcp-node3
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@erlmcp-node3
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["data3:/opt/erlmcp/data"]

networks:
  cluster:
    name: erlmcp-network

volumes:
  data1:
  data2:
  data3:
