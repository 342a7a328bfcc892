#!/bin/sh
# Prints usage hints for the shell of `make engine`.
cat <<'END'

This shell has a private container engine: docker and docker compose work in it, and the image erlmcp:latest is built.

  export ERLANG_COOKIE=$(openssl rand -hex 32)                       set the shared secret
  docker compose -f deploy/docker/rb-008/docker-compose.yml up -d    start the three nodes of RB-008
  docker exec erlmcp erlmcp-admin cluster status                     show their status
  docker compose -f deploy/docker/rb-008/docker-compose.yml down     remove them

`exit` stops the engine and deletes its containers, images and volumes. The host is not affected.

END
