# Try erlmcp: `docker compose up` builds it, and starts three nodes, HAProxy and an example server.
# If port 8080 is in use, set ERLMCP_PORT. For evaluation only; see doc/operations/docker.md.

x-container: &container
  # Only the proxy builds the image. With this name, no public registry can supply it instead.
  image: localhost/erlmcp-example
  pull_policy: never
  networks: [cluster]
  cap_drop: [ALL]
  read_only: true
  tmpfs: [/tmp]

x-node: &node
  <<: *container
  depends_on: [proxy]
  stop_grace_period: 315s # drain_timeout (300 s), and time to exit
  environment:
    ERLMCP_SEED_NODES: erlmcp@erlmcp-1,erlmcp@erlmcp-2,erlmcp@erlmcp-3
    # The servers of the first start. Change them with `erlmcp-admin apply`.
    ERLMCP_MCP_SERVERS_FILE: /opt/example/servers.json
    # Clients appear remote behind the proxy. The list of hosts keeps web pages out (DNS rebinding).
    ERLMCP_MCP_ALLOW_ANONYMOUS: "true"
    ERLMCP_MCP_ALLOWED_HOSTS: localhost
    # Holds the cluster's secret, which the first start generates. The sandbox hides it.
    CREDENTIALS_DIRECTORY: /var/lib/cookie

services:
  proxy:
    <<: *container
    build:
      context: .
      target: example
      args: [BASE_IMAGE, NODE_IMAGE, PACKAGES]
    command: [proxy]
    environment:
      ERLMCP_PORT: ${ERLMCP_PORT:-8080}
    ports: ["127.0.0.1:${ERLMCP_PORT:-8080}:8080"]
    healthcheck:
      test: [CMD, wget, -Yoff, -q, -O, /dev/null, "http://127.0.0.1:8080/readyz"]

  erlmcp-1:
    <<: *node
    container_name: erlmcp-1
    hostname: erlmcp-1
    volumes: ["data1:/opt/erlmcp/data", "cache1:/var/cache/erlmcp", "cookie:/var/lib/cookie"]

  erlmcp-2:
    <<: *node
    container_name: erlmcp-2
    hostname: erlmcp-2
    volumes: ["data2:/opt/erlmcp/data", "cache2:/var/cache/erlmcp", "cookie:/var/lib/cookie"]

  erlmcp-3:
    <<: *node
    container_name: erlmcp-3
    hostname: erlmcp-3
    volumes: ["data3:/opt/erlmcp/data", "cache3:/var/cache/erlmcp", "cookie:/var/lib/cookie"]

networks:
  cluster:
    name: erlmcp-example

volumes:
  cookie:
  data1:
  data2:
  data3:
  cache1:
  cache2:
  cache3:
