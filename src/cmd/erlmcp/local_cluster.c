#include "cmd/erlmcp/local_cluster.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/erlmcp/local_config.h"
#include "cmd/erlmcp/supervisor.h"
#include "lib/os/lockfile.h"
#include "node/cli/cli.h"
#include "node/node.h"

static int remove_entry(const char *path, const struct stat *info, int type, struct FTW *ftw)
{
	(void)info;
	(void)type;
	(void)ftw;
	return remove(path);
}

static void remove_tree(const char *dir)
{
	(void)nftw(dir, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

static int supervisor_main(struct cli *c, const struct local_cluster *cluster, int liveness_fd)
{
	int code;

	/* Leave the foreground process group so that terminal signals such as SIGINT do not reach
	 * the supervisor or the nodes. */
	(void)setpgid(0, 0);
	code = supervisor_run(c, cluster, liveness_fd);
	remove_tree(cluster->dir);
	return code;
}

static int fork_supervisor(struct cli *c, struct local_cluster *cluster)
{
	int pipe_fds[2];

	if (pipe2(pipe_fds, O_CLOEXEC) != 0)
		return CLI_FAILED;
	cluster->liveness_fd = pipe_fds[1];
	(void)fflush(NULL);
	cluster->supervisor_pid = fork();
	if (cluster->supervisor_pid == 0) {
		(void)close(pipe_fds[1]);
		_exit(supervisor_main(c, cluster, pipe_fds[0]));
	}
	(void)close(pipe_fds[0]);
	return cluster->supervisor_pid < 0 ? CLI_FAILED : CLI_OK;
}

/* Return TMPDIR, or /tmp if it is unset or too long for local_cluster.dir. */
static const char *temp_directory(void)
{
	enum { TMPDIR_LEN_MAX = 40 };
	const char *dir = getenv("TMPDIR");

	if (dir == NULL || dir[0] == '\0')
		return "/tmp";
	if (strlen(dir) <= TMPDIR_LEN_MAX)
		return dir;
	(void)fprintf(stderr, "erlmcp: TMPDIR is longer than %d bytes; using /tmp\n",
	              TMPDIR_LEN_MAX);
	return "/tmp";
}

int local_cluster_start(struct cli *c, const struct local_cluster_config *config,
                        struct local_cluster *ret)
{
	int code;

	ret->exposed = config->exposed;
	ret->discoverable = config->url[0] != '\0';
	ret->n_nodes = config->n_nodes;
	(void)snprintf(ret->dir, sizeof ret->dir, "%.40s/erlmcp-%s-XXXXXX", temp_directory(),
	               config->name);
	if (mkdtemp(ret->dir) == NULL) {
		(void)fprintf(stderr, "erlmcp: cannot create temporary data directory %s: %s\n",
		              ret->dir, strerror(errno));
		return CLI_FAILED;
	}
	code = local_config_init(c, config, ret) ? cli_load_config(c, CLI_LOAD_RUN) : CLI_FAILED;
	if (code == CLI_OK)
		code = fork_supervisor(c, ret);
	if (code == CLI_OK)
		return CLI_OK;
	if (code == CLI_FAILED)
		(void)fprintf(stderr, "erlmcp: cannot start local node: %s\n", strerror(errno));
	ret->supervisor_pid = 0;
	remove_tree(ret->dir);
	return code;
}

bool local_cluster_poll_exit(struct local_cluster *cluster, int *ret_code)
{
	int status;

	if (cluster->supervisor_pid == 0 ||
	    waitpid(cluster->supervisor_pid, &status, WNOHANG) != cluster->supervisor_pid)
		return false;
	cluster->supervisor_pid = 0;
	*ret_code = WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_START;
	return true;
}

void local_cluster_stop(struct local_cluster *cluster)
{
	if (cluster->supervisor_pid == 0)
		return;
	(void)close(cluster->liveness_fd);
	(void)waitpid(cluster->supervisor_pid, NULL, 0);
	cluster->supervisor_pid = 0;
}

pid_t local_cluster_node_pid(const struct local_cluster *cluster, unsigned index)
{
	char dir[sizeof cluster->dir + 16];
	pid_t pid = 0;

	(void)snprintf(dir, sizeof dir, "%s/%u", cluster->dir, index + 1);
	return lockfile_holder(dir, &pid) == ST_OK ? pid : 0;
}
