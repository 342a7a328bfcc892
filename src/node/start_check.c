#include "node/start_check.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "config/config.h"
#include "lib/base/text.h"
#include "lib/net/listener.h"
#include "lib/net/socket.h"
#include "node/identity_file.h"
#include "replication/store/store.h"

#define REJOIN_FIX                                                                             \
	"Restore it, or move all of the data directory except homes aside to rejoin as a new " \
	"member"

bool start_check_has_log(const char *raft_dir)
{
	const struct dirent *entry;
	bool found = false;
	DIR *dir = opendir(raft_dir);

	if (dir == NULL)
		return false;
	while (!found && (entry = readdir(dir)) != NULL)
		found = text_starts_with(entry->d_name, "metadata") ||
		        text_starts_with(entry->d_name, "open-") ||
		        text_starts_with(entry->d_name, "snapshot-") ||
		        isdigit((unsigned char)entry->d_name[0]);
	(void)closedir(dir);
	return found;
}

/* A log from another incarnation could conflict with the cluster's entries at the same indexes. */
static enum status check_log_ownership(const char *data_dir, const struct identity *id,
                                       struct error *error)
{
	char raft_dir[CONFIG_PATH_MAX + 8];

	(void)snprintf(raft_dir, sizeof raft_dir, "%s/raft", data_dir);
	if (id->state != IDENTITY_EMPTY || !start_check_has_log(raft_dir))
		return ST_OK;
	(void)error_set(error, ST_CORRUPT,
	                "%s contains a Raft log, but %s/identity is missing or blank", raft_dir,
	                data_dir);
	error_set_fix(error, REJOIN_FIX);
	return ST_CORRUPT;
}

enum status start_check_identity(const char *data_dir, struct identity *ret, struct error *error)
{
	struct parse_error fault;
	const enum status st = identity_load(data_dir, ret, &fault);
	const int cause = errno;

	if (st == ST_NOT_FOUND)
		memset(ret, 0, sizeof *ret);
	if (st == ST_OK || st == ST_NOT_FOUND)
		return check_log_ownership(data_dir, ret, error);
	if (st == ST_UNSUPPORTED) {
		(void)error_set(error, st, "cannot use data directory %s: %s", data_dir,
		                fault.reason);
		error_set_fix(
		    error, "Run the release that wrote it, or start with an empty data directory");
	} else if (st == ST_IO) {
		(void)error_set(error, st, "%s/identity: %s (%s)", data_dir, strerror(cause),
		                fault.reason);
		error_set_fix(error, "Keep the data directory. %s", identity_read_remedy(cause));
	} else {
		(void)error_set(error, st, "%s/identity: %s (%s)", data_dir, status_text(st),
		                fault.reason);
		error_set_fix(error, REJOIN_FIX);
	}
	return st;
}

enum status start_check_state_version(const struct node_config *config, uint32_t version,
                                      struct error *error)
{
	const uint32_t max =
	    config->state_version_max != 0 ? config->state_version_max : state_version_newest;

	if (state_version_is_too_old(version)) {
		(void)error_set(
		    error, ST_UNSUPPORTED,
		    "the data in %s has state version %u, which is too old for this release",
		    config->data_dir, version);
		error_set_fix(error, "First " STATE_VERSION_TOO_OLD_FIX);
		return ST_UNSUPPORTED;
	}
	if (version <= max)
		return ST_OK;
	(void)error_set(error, ST_UNSUPPORTED,
	                "the cluster state has version %u, but %s supports only up to %u", version,
	                config->node_name, max);
	if (version <= state_version_newest)
		error_set_fix(error, "Remove ERLMCP_STATE_VERSION_MAX (state_version_max), and do "
		                     "not downgrade: the version cannot be lowered");
	else
		error_set_fix(error, "Install the same release as the other members");
	return ST_UNSUPPORTED;
}

enum status start_check_fd_limit(unsigned limit, struct error *error)
{
	if (limit >= LISTENER_FDS_MIN)
		return ST_OK;
	(void)error_set(error, ST_LIMIT, "The open file limit is %u, but a node needs %d", limit,
	                LISTENER_FDS_MIN);
	error_set_fix(error, "raise the hard limit (ulimit -Hn, LimitNOFILE)");
	return ST_LIMIT;
}

bool start_check_tolerates_port(const struct node_config *config, bool http_required,
                                enum status st, struct error *error)
{
	(void)error_set(error, st, "Cannot listen for MCP and HTTP on %s, port %u: %s",
	                config->http_interface[0] == '\0' ? "all addresses"
	                                                  : config->http_interface,
	                config->http_port, net_socket_listen_error(st));
	if (st == ST_EXISTS)
		error_set_fix(error, "Stop the process that uses the port (`ss -ltnp`), or choose "
		                     "another with --port or ERLMCP_HTTP_PORT");
	else
		error_set_fix(error, "Correct http_interface or http_port");
	return st == ST_EXISTS && !http_required;
}
