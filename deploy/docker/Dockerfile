# Container image with only the files that `make image-root` assembles from the build host's
# packages. Build it with `make image`. The build context is the directory containing root.tar.
FROM scratch
ADD root.tar /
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
