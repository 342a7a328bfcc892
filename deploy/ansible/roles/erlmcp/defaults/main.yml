# Set these in your inventory. Paths are on your machine, and relative to the inventory's directory.

# Required: the host name in the URL that clients use. It leads to the load balancers.
erlmcp_public_name: ""
erlmcp_public_port: 443
# Required: erlmcp's Debian package (.deb), or its archive (.tar.gz) for other distributions.
erlmcp_package: ""
# Required: the binary archive of Node.js 26 from nodejs.org. "none" leaves the hosts' Node.js alone,
# and "distribution" installs their own package, which is too old for many servers.
erlmcp_nodejs: ""

erlmcp_servers_file: servers.json
erlmcp_rules_file: rules.json
# The playbook records here its last revision and deployment. Commit it with your other files.
erlmcp_revision_file: revision.json
# Holds cookie, secrets.key, ca.pem, ca.key, and NAME.pem and NAME.key for each host.
erlmcp_secrets_dir: secrets

# The certificate chain and key that clients see. By default, the cluster's CA issues them.
erlmcp_public_certificate: ""
erlmcp_public_key: ""
# Instead, use the certificate that Certbot keeps for erlmcp_public_name on each load balancer.
erlmcp_certbot: false
# The root certificate for either, if your machine does not trust it.
erlmcp_public_ca: ""

# Environment variables of the nodes: any setting, and the variables that your servers file uses.
# They override the playbook's own, which are in ../vars/main.yml.
# Do not use facts here: a host could change a value, or cause an error that prints all of them.
erlmcp_settings: {}
# Further files that settings or servers refer to. They are installed in /etc/erlmcp.
erlmcp_extra_files: []

# For each host: its node name. The other hosts must reach it under the part after the @.
# That part also selects its private key, so never derive it from facts, which the host controls.
# erlmcp_node_name: erlmcp@INVENTORY_HOSTNAME

# How long to wait for `may-stop`, and for a node to become ready.
erlmcp_wait_seconds: 300

# Pass the following with -e, for one run.

# Create a cluster and its secrets, provided that all hosts are empty.
erlmcp_bootstrap: false
# Install and configure empty hosts without starting them, so that you can restore a backup.
erlmcp_await_restore: false
# Replace this revision, although the playbook did not apply it.
erlmcp_if_revision: ""
# Replace this deployment, although your files do not record it.
erlmcp_if_deployment: ""
# Accept an older version of erlmcp, an older public certificate, or secrets keys that were deleted.
erlmcp_allow_downgrade: false
# Replace secrets: "all", or some of "secrets-key,cookie,ca" (doc/operations/rotating-secrets.md).
erlmcp_rotate: ""
# Remove all but the newest secrets key. "now" does not wait until stored results have expired.
erlmcp_delete_old_keys: false
# Accept rules that lock out most of the active users.
erlmcp_allow_lockout: false

# Saves round trips, and keeps secrets out of the hosts' temporary files.
ansible_pipelining: true
