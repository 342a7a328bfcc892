#!/bin/sh
# Managed by Ansible. Certbot runs this after it has renewed any certificate on this host.
set -eu

[ "$RENEWED_LINEAGE" = "$(cat /var/lib/erlmcp-ansible/certbot)" ] || exit 0

replace() { # source, destination, mode, group
	install -m "$3" -g "$4" "$RENEWED_LINEAGE/$1" "$2.new"
	mv "$2.new" "$2"
}

replace privkey.pem /etc/haproxy/mcp.pem.key 600 root
replace fullchain.pem /etc/haproxy/mcp.pem 640 root
systemctl reload haproxy
# The node's copy comes last, so that it still raises its alarm if the reload has failed.
if [ -d /etc/erlmcp/tls ]; then
	replace fullchain.pem /etc/erlmcp/tls/public.pem 640 erlmcp
fi
