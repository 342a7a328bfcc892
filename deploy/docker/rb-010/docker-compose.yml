# Three nodes with the names of RB-010: containers erlmcp_node1 to erlmcp_node3 on the
# network erlmcp-net. Build the image with `make image`. See doc/operations/docker.md.
#
# Variables, read from the environment or from .env in this directory:
#   ERLANG_COOKIE       the cluster's secret (required)
#   ERLMCP_QUORUM_SIZE  total number of nodes (3)
#   SHUTDOWN_DELAY      seconds that a minority waits before it stops (10)
#   FORCE_SHUTDOWN      true: shut down nodes in a minority (false)
#   ERLMCP_VERSION      tag of the image (latest)
#
# HTTP is published on loopback only, one port per node (8080 to 8082): /mcp, /health, /metrics.

x-node: &node
  image: erlmcp:${ERLMCP_VERSION:-latest}
  # Restart after a failure. A deliberate exit (minority shutdown, stop, removal) has code 0, so the
  # node stays down until it is started manually.
  restart: on-failure
  networks: [cluster]
  # Needed for the file capabilities of tc and ping. The node itself has no capabilities.
  cap_drop: [ALL]
  cap_add: [NET_ADMIN, NET_RAW]
  read_only: true
  tmpfs: [/tmp]
  # Allow time to transfer leadership.
  stop_grace_period: 315s # drain_timeout (300 s), and time to exit
  healthcheck:
    test: ["CMD", "/opt/erlmcp/scripts/check-partition.sh"]
    interval: 30s
    timeout: 10s
    retries: 3
    start_period: 60s

x-environment: &environment
  ERLANG_COOKIE: ${ERLANG_COOKIE:?must be set to the cluster secret}
  ERLMCP_SEED_NODES: erlmcp@erlmcp_node1,erlmcp@erlmcp_node2,erlmcp@erlmcp_node3
  ERLMCP_QUORUM_SIZE: ${ERLMCP_QUORUM_SIZE:-3}
  SHUTDOWN_DELAY: ${SHUTDOWN_DELAY:-10}
  FORCE_SHUTDOWN: ${FORCE_SHUTDOWN:-false}
  # Connections through a published port appear remote, even when they come from this host.
  ERLMCP_MCP_ALLOW_ANONYMOUS: "true"

services:
  erlmcp_node1:
    <<: *node
    container_name: erlmcp_node1
    hostname: erlmcp_node1
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@erlmcp_node1
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["data1:/opt/erlmcp/data"]

  erlmcp_node2:
    <<: *node
    container_name: erlmcp_node2
    hostname: erlmcp_node2
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@erlmcp_node2
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["data2:/opt/erlmcp/data"]

  erlmcp_node3:
    <<: *node
    container_name: erlmcp_node3
    hostname: erlmcp_node3
    environment:
      <<: *environment
      ERLMCP_NODE_NAME: erlmcp@erlmcp_node3
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["data3:/opt/erlmcp/data"]

networks:
  cluster:
    name: erlmcp-net
    driver: bridge
    ipam:
      config:
        - subnet: 172.28.0.0/16
    driver_opts:
      com.docker.network.bridge.name: br-erlmcp
      com.docker.network.bridge.enable_icc: "true"
      com.docker.network.bridge.enable_ip_masquerade: "true"

volumes:
  data1:
  data2:
  data3:
