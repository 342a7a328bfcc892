/* The systemd service that the Debian package and the archive install.
 *
 * A node that is started by hand on such a host runs without the unit's sandbox, is not restarted
 * after a crash, and keeps the service from starting. Messages therefore advise these commands. */
#ifndef NODE_CLI_SERVICE_H
#define NODE_CLI_SERVICE_H

#define SERVICE_USER         "erlmcp"
#define SERVICE_SETTINGS_DIR "/etc/erlmcp"
#define SERVICE_START        "`sudo systemctl start erlmcp`"
#define SERVICE_STOP         "`sudo systemctl stop erlmcp`"
#define SERVICE_RESTART      "`sudo systemctl restart erlmcp`"
#define SERVICE_LOG          "`sudo journalctl -u erlmcp`"

struct cli;

/* Return true if systemd runs this host and has the unit, and the command addresses the unit's node
 * rather than another directory. The configuration need not be loaded. */
bool service_is_addressed(const struct cli *c);

#endif
