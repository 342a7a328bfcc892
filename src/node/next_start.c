#include "node/next_start.h"

#include <stdio.h>
#include <unistd.h>

#include "config/options.h"
#include "lib/base/json_text.h"
#include "lib/control/server.h"
#include "lib/net/listener.h"
#include "lib/net/socket.h"
#include "node/cli/arguments.h"
#include "node/cli/cli.h"
#include "node/cli/options.h"
#include "node/cli/remote.h"
#include "node/cli/start_settings.h"
#include "node/feature/problems.h"
#include "node/identity_file.h"
#include "node/revision_check.h"
#include "node/start_check.h"
#include "replication/cluster/start_rules.h"

enum { STATUS_TIMEOUT_MS = 5000 };

struct prediction {
	json_t *list;
	const struct cli *cli;
	enum next_start next;
	const json_t *status; /* of the running node; NULL while it loads its state */
};

static void add_error(const struct prediction *p, const char *setting, const struct error *error)
{
	config_problems_add_error(&(struct config_problems){.list = p->list, .setting = setting},
	                          PROBLEM_ERROR, error);
}

/* An option that only the node was given may replace a default. */
static bool knows_setting(const struct prediction *p, const char *name)
{
	return p->next == NEXT_START_HERE || config_is_set(&p->cli->config, name);
}

static void predict_data(const struct prediction *p)
{
	const struct node_config *config = &p->cli->config.values;
	const struct config_problems name = {.list = p->list,
	                                     .setting = "node_name",
	                                     .suggestion = "see doc/operations/membership.md"};
	const char *owner = json_opt_str(p->status, "node");
	AUTO_BUF reason = buf_with_limit(CONFIG_MESSAGE_MAX);
	AUTO_ERROR error = {0};
	struct identity id;

	if (start_check_identity(config->data_dir, &id, &error) != ST_OK) {
		add_error(p, "data_dir", &error);
		return;
	}
	if (id.state == IDENTITY_EMPTY)
		return;
	if (owner != NULL && knows_setting(p, "node_name") &&
	    !start_allows_name(owner, config->node_name, &reason))
		config_problems_add(&name, PROBLEM_ERROR, 0, buf_text(&reason));
	if (start_check_state_version(config, revision_check_state_version(config), &error) !=
	    ST_OK)
		add_error(p, "state_version_max", &error);
}

/* The running node occupies its own port, so only the address is tested unless the port changes. */
static void predict_http_port(const struct prediction *p)
{
	const struct config *config = &p->cli->config;
	const bool is_other_port =
	    knows_setting(p, "http_port") && (json_get_bool(p->status, "http_port_busy") ||
	                                      start_settings_is_changed(p->cli, "http_port"));
	const uint16_t port = is_other_port ? (uint16_t)config->values.http_port : 0;
	AUTO_ERROR error = {0};
	int fd;
	const enum status st = net_socket_listen(config->values.http_interface, port, &fd);

	if (st == ST_OK) {
		(void)close(fd);
		return;
	}
	if (st == ST_REFUSED && p->next == NEXT_START_ELSEWHERE)
		return;
	if (!start_check_tolerates_port(&config->values, config_requires_http(config), st, &error))
		add_error(p, st == ST_INVALID ? "http_interface" : "http_port", &error);
}

bool next_start_report_frozen(json_t *list, const struct node_config *config, bool online)
{
	const struct control_request ping = {config->data_dir, "ping", NULL, 0, REMOTE_SILENCE_MS};
	AUTO_CONTROL_RESULT reply = {0};
	char text[CONFIG_MESSAGE_MAX];

	if (control_call(&ping, &reply) != ST_TIMEOUT)
		return false;
	(void)snprintf(text, sizeof text, "cannot check the running node: %s did not respond",
	               config->node_name);
	config_problems_add(&(struct config_problems){.list = list, .suggestion = "try again"},
	                    online ? PROBLEM_ERROR : PROBLEM_WARNING, 0, text);
	return true;
}

/* The option asks whether a downgrade is still possible, so no answer must not count as yes. */
static void report_unknown_state_version(const struct prediction *p)
{
	const struct config_problems problems = {
	    .list = p->list,
	    .setting = "state_version_max",
	    .suggestion = "run this command on a running member, as the node's user"};

	if (cli_flag_is_set(p->cli, "--online") && cli_has_option(p->cli, "--state-version-max"))
		config_problems_add(&problems, PROBLEM_ERROR, 0,
		                    "cannot check the state version: no node responds");
}

void next_start_predict(json_t *list, const struct cli *c, enum next_start next)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, STATUS_TIMEOUT_MS};
	struct prediction p = {.list = list, .cli = c, .next = next};
	AUTO_CONTROL_RESULT reply = {0};
	json_auto_t *status = NULL;
	AUTO_ERROR error = {0};

	if (control_call(&request, &reply) != ST_OK) {
		if (next == NEXT_START_ELSEWHERE)
			report_unknown_state_version(&p);
		return;
	}
	status = json_parse(buf_view(&reply.out));
	p.status = status;
	predict_data(&p);
	if (c->config.values.http_port != 0)
		predict_http_port(&p);
	if (next == NEXT_START_HERE &&
	    start_check_fd_limit(listener_raise_fd_limit(), &error) != ST_OK)
		add_error(&p, NULL, &error);
}
