#include "upstream/process/disk_quota.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "lib/base/text.h"
#include "lib/os/subprocess.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/process/pool.h"
#include "upstream/sandbox/disk_monitor.h"

enum { RESTART_DELAY_MS = 1000, REPORT_MAX = 1024 /* bytes */ };

static void compute_owner(const char *name, bool is_principal, char ret[HOME_OWNER_SIZE])
{
	unsigned char hash[EVP_MAX_MD_SIZE] = {0};

	(void)EVP_Digest(name, strlen(name), hash, NULL, EVP_sha256(), NULL);
	home_owner_encode(hash, is_principal, ret);
}

void disk_quota_principal_id(const char *principal, char ret[HOME_OWNER_SIZE])
{
	compute_owner(principal, true, ret);
}

void disk_quota_owner(const struct upstream *up, const char *principal, char ret[HOME_OWNER_SIZE])
{
	const bool has_principal = principal != NULL && principal[0] != '\0';

	compute_owner(has_principal ? principal : up->config->name, has_principal, ret);
}

static bool is_reported(const void *arg, const struct upstream *up, const char *principal)
{
	const char *report = arg;
	char owner[HOME_OWNER_SIZE];

	disk_quota_owner(up, principal, owner);
	return up->config->sandbox != NULL &&
	       (text_starts_with(report, owner) || text_starts_with(report, DISK_MONITOR_EVERYONE));
}

static void on_monitor_report(void *arg, const char *line, size_t len)
{
	const struct disk_quota *quota = arg;
	const char *space = memchr(line, ' ', len);

	if (space != NULL)
		process_pool_condemn(quota->set->processes, is_reported, line, space + 1);
}

static void on_monitor_exit(void *arg, const struct subprocess_result *result)
{
	struct disk_quota *quota = arg;

	(void)result; /* the next tick starts another */
	quota->monitor = NULL;
}

/* Return the entry of the environment that locates the node's libraries, or NULL. */
static char *find_library_path(void)
{
	char *const *variable = environ;

	while (*variable != NULL && strstr(*variable, "LD_LIBRARY_PATH=") != *variable)
		variable++;
	return *variable;
}

void disk_quota_tick(struct disk_quota *quota, struct upstream_set *set, int64_t now_ms)
{
	static char program_name[] = DISK_MONITOR_PROGRAM;
	char homes[PATH_MAX];
	char data_dir[PATH_MAX] = "";
	char *argv[] = {program_name, homes, data_dir, NULL};
	char *env[] = {find_library_path(), NULL};
	const struct subprocess_config config = {.argv = argv,
	                                         .program = "/proc/self/exe",
	                                         .env = env,
	                                         .output_max = REPORT_MAX,
	                                         .interactive = true,
	                                         .line_mode = true,
	                                         .watchdog = set->guard};
	const struct subprocess_ops ops = {
	    .arg = quota, .on_stdout = on_monitor_report, .on_exit = on_monitor_exit};
	char errmsg[SUBPROCESS_ERRMSG_MAX];

	if (quota->monitor != NULL || now_ms < quota->next_start_ms)
		return;
	(void)snprintf(homes, sizeof homes, "%s", set->options.sandbox.homes);
	if (set->options.sandbox.data_dir != NULL)
		(void)snprintf(data_dir, sizeof data_dir, "%s", set->options.sandbox.data_dir);
	quota->set = set;
	quota->next_start_ms = now_ms + RESTART_DELAY_MS;
	if (subprocess_start(set->loop, &config, &ops, (struct bytes_view){(const uint8_t *)"", 0},
	                     &quota->monitor, errmsg) != ST_OK)
		quota->monitor = NULL;
}

void disk_quota_close(struct disk_quota *quota)
{
	if (quota->monitor != NULL)
		subprocess_kill(quota->monitor);
	quota->monitor = NULL;
}
