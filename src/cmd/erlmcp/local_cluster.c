#include "cmd/erlmcp/local_cluster.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/cli.h"
#include "cmd/erlmcp/local_config.h"
#include "cmd/erlmcp/supervisor.h"
#include "node/node.h"
#include "os/lockfile.h"
#include "upstream/upstream.h"

static int remove_one(const char *path, const struct stat *info, int type, struct FTW *at)
{
	(void)info;
	(void)type;
	(void)at;
	return remove(path);
}

static void remove_all(const char *dir)
{
	(void)nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static int guard(struct cli *c, const struct own_node *n, int life)
{
	int code;

	/* Leave the foreground process group so that terminal signals such as SIGINT do not reach
	 * the supervisor or the nodes. */
	(void)setpgid(0, 0);
	code = own_guard_run(c, n, life);
	remove_all(n->dir);
	return code;
}

static int start(struct cli *c, struct own_node *n)
{
	int life[2];

	if (pipe2(life, O_CLOEXEC) != 0)
		return CLI_FAILED;
	n->life = life[1];
	(void)fflush(NULL);
	n->guard = fork();
	if (n->guard == 0) {
		(void)close(life[1]);
		_exit(guard(c, n, life[0]));
	}
	(void)close(life[0]);
	return n->guard < 0 ? CLI_FAILED : CLI_OK;
}

int own_node_start(struct cli *c, const struct own_node_config *config, struct own_node *ret)
{
	const char *temporary = getenv("TMPDIR");
	int code;

	if (config->state != NULL && !servers_is_state(config->state)) {
		(void)fprintf(
		    stderr,
		    "erlmcp: invalid --state \"%s\": use session, user, shared or cluster\n",
		    config->state);
		return CLI_USAGE;
	}
	ret->state = config->state;
	ret->nodes = config->nodes;
	(void)snprintf(ret->dir, sizeof ret->dir, "%.40s/erlmcp-%s-XXXXXX",
	               temporary == NULL || temporary[0] == '\0' ? "/tmp" : temporary,
	               config->name);
	if (mkdtemp(ret->dir) == NULL) {
		(void)fprintf(stderr, "erlmcp: there is no place for the node's state: %s: %s\n",
		              ret->dir, strerror(errno));
		return CLI_FAILED;
	}
	code = own_settings_make(c, config, ret) ? cli_load(c, CLI_RUN) : CLI_FAILED;
	if (code == CLI_OK)
		code = start(c, ret);
	if (code == CLI_OK)
		return CLI_OK;
	if (code == CLI_FAILED)
		(void)fprintf(stderr, "erlmcp: no node can be started: %s\n", strerror(errno));
	ret->guard = 0;
	remove_all(ret->dir);
	return code;
}

bool own_node_ended(struct own_node *n, int *ret_code)
{
	int status;

	if (n->guard == 0 || waitpid(n->guard, &status, WNOHANG) != n->guard)
		return false;
	n->guard = 0;
	*ret_code = WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_START;
	return true;
}

void own_node_stop(struct own_node *n)
{
	if (n->guard == 0)
		return;
	(void)close(n->life);
	(void)waitpid(n->guard, NULL, 0);
	n->guard = 0;
}

pid_t own_node_process(const struct own_node *n, unsigned number)
{
	char dir[sizeof n->dir + 16];
	pid_t pid = 0;

	(void)snprintf(dir, sizeof dir, "%s/%u", n->dir, number + 1);
	return lockfile_holder(dir, &pid) == ST_OK ? pid : 0;
}
