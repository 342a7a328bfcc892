# The base image plus Node.js, for stdio upstreams. `make image-nodejs` assembles the additional
# files from the build host's packages.
ARG VERSION=latest
FROM erlmcp:$VERSION
ADD root.tar /
# Mount a volume here to keep npx packages and the upstreams' home directories.
ENV HOME=/var/cache/erlmcp ERLMCP_UPSTREAM_HOME_DIR=/var/cache/erlmcp/homes
