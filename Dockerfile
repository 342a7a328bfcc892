# Builds the images from source, with Docker or Podman on any host. See doc/operations/docker.md.
#
#   base     erlmcp and the tools of the runbooks (the default)
#   nodejs   also Node.js, Python and uv, for npx and uvx upstreams
#   haproxy  also HAProxy, for the proxy tier of the Helm chart
#   example  all of these, for compose.yaml
#
# tools/release/image*.py define the files of an image, and this file its configuration. `make dist` uses
# both without an engine (tools/release/image_archive.py). Avoid syntax that only BuildKit supports.
ARG BASE_IMAGE=debian:trixie-slim
# The Node.js project's own image. Only its /usr/local is used.
ARG NODE_IMAGE=docker.io/library/node:26-slim

FROM $BASE_IMAGE AS toolchain
WORKDIR /source
COPY tools/deps/ensure.sh tools/deps/install-packages.sh tools/deps/packages.txt tools/deps/packages-image.txt tools/deps/packages-clang.txt tools/deps/
# A ZIP archive of the source may have lost the modes of its files.
RUN chmod -R +x tools && tools/deps/ensure.sh tools/deps/packages.txt tools/deps/packages-image.txt tools/deps/packages-clang.txt

FROM toolchain AS build
COPY tools/embed.py tools/
COPY tools/deps/static-libraries.sh tools/deps/private-apt.sh tools/deps/
COPY tools/release/target.py tools/release/
COPY subprojects subprojects
RUN chmod -R +x tools && tools/deps/static-libraries.sh
COPY meson.build meson_options.txt ./
COPY doc/runbooks doc/runbooks
COPY src src
# -g1 keeps the line numbers for crash reports in this stage. The images get stripped copies.
RUN CC=clang-22 meson setup -Ddebug=false -Dc_args=-g1 build/release && \
	ninja -C build/release src/cmd/erlmcp src/cmd/erlmcp-admin src/cmd/epmd src/cmd/erl
COPY . .
RUN chmod -R +x tools && python3 tools/release/image.py build/release /layer.tar && \
	mkdir /layer && tar -xf /layer.tar -C /layer && rm /layer.tar && cp /usr/sbin/setcap /layer/

FROM scratch AS base
COPY --from=build /layer /
# Some builders drop file capabilities in COPY. These are CAPABILITIES of tools/release/image.py.
RUN /setcap cap_net_raw=p /usr/bin/ping cap_net_admin=ep /usr/sbin/tc && rm /setcap
ENV PATH=/opt/erlmcp/bin:/usr/local/sbin:/usr/sbin:/usr/bin
USER 10001:10001
WORKDIR /opt/erlmcp
EXPOSE 4369 8080 9100-9105
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=30s --timeout=10s --start-period=60s --retries=3 \
	CMD ["/opt/erlmcp/scripts/check-partition.sh"]
# tini reaps children and forwards signals. It maps the two deliberate exits of a running node to 0,
# so that `restart: on-failure` leaves the node down: 76 minority shutdown, 77 removed from the
# cluster. No other command uses these codes, and every failure keeps its own.
ENTRYPOINT ["/usr/bin/tini", "-e", "76", "-e", "77", "--", "/opt/erlmcp/bin/erlmcp"]
CMD ["foreground"]

FROM toolchain AS haproxy-layer
COPY tools/deps/packages-haproxy.txt tools/deps/
RUN tools/deps/ensure.sh tools/deps/packages-haproxy.txt
COPY tools/release/*.py tools/release/
RUN python3 tools/release/image_haproxy.py /layer.tar && mkdir /layer && tar -xf /layer.tar -C /layer && rm /layer.tar

FROM base AS haproxy
COPY --from=haproxy-layer /layer /
STOPSIGNAL SIGUSR1
HEALTHCHECK NONE
ENTRYPOINT ["/usr/sbin/haproxy", "-W", "-db"]
CMD ["-f", "/etc/haproxy/haproxy.cfg"]

FROM $NODE_IMAGE AS nodejs-release

FROM toolchain AS nodejs-layer
COPY tools/deps/uv-version.txt tools/deps/
# Debian has no uv. Its makers also publish an image, but Podman does not resolve that short name.
RUN printf '%s\n' libatomic1 python3-pip | tools/deps/ensure.sh - && \
	pip install --break-system-packages --root-user-action=ignore --only-binary=:all: -r tools/deps/uv-version.txt
# More Debian packages for upstreams, separated by spaces.
ARG PACKAGES=
RUN printf '%s\n' $PACKAGES | tools/deps/ensure.sh -
COPY tools/release/*.py tools/release/
COPY --from=nodejs-release /usr/local /opt/nodejs
RUN PATH=/opt/nodejs/bin:$PATH REQUIRE_UV=1 python3 tools/release/image_nodejs.py /layer.tar $PACKAGES && \
	mkdir /layer && tar -xf /layer.tar -C /layer && rm /layer.tar

FROM base AS nodejs
COPY --from=nodejs-layer /layer /
# Mount a volume here to keep npx and uvx packages and the upstreams' home directories.
ENV HOME=/var/cache/erlmcp ERLMCP_UPSTREAM_HOME_DIR=/var/cache/erlmcp/homes

FROM haproxy-layer AS example-layer
COPY deploy/docker/example /layer/opt/example
COPY deploy/balancers/haproxy.cfg ./
RUN sed -E -f /layer/opt/example/haproxy.sed haproxy.cfg >/layer/opt/example/haproxy.cfg && \
	chmod -R u=rwX,go=rX /layer/opt/example && install -d -o 10001 -g 10001 -m 700 /layer/var/lib/cookie

FROM nodejs AS example
COPY --from=example-layer /layer /
ENTRYPOINT ["/usr/bin/tini", "--", "/bin/sh", "/opt/example/start.sh"]
CMD ["node"]

FROM base
