/* Each source is read by a child process, so that a hung member or disk delays no other. A child
 * filters what it reads, and sends one line per file: a JSON object that maps its name to its
 * text. */
#include "cmd/admin/bug_report/bug_report.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/admin/bug_report/allowlist.h"
#include "cmd/admin/bug_report/tar.h"
#include "cmd/admin/doctor/doctor.h"
#include "cmd/admin/timeline/incident.h"
#include "config/settings.h"
#include "config/weak_cookie.h"
#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/os/atomic_file.h"
#include "lib/os/clock.h"
#include "node/cli/cli.h"
#include "node/cli/fork_task.h"
#include "node/cli/remote.h"
#include "node/cli/status.h"
#include "node/diagnostics.h"
#include "node/recorder/recorder.h"
#include "replication/cluster/alarm_kinds.h"

enum {
	REQUEST_TIMEOUT_MS = 5000,
	TOTAL_TIMEOUT_MS = 20000,
	POLL_MS = 200,
	FILE_MAX = 8 << 20,
	ARCHIVE_MAX = 256 << 20,
	SOURCES_MAX = 2 * MEMBERS_MAX,
};

/* The first sources. The other members follow. */
enum { SOURCE_DOCTOR, SOURCE_LOCAL_DISK, SOURCE_LOCAL_NODE };

#define TOP_DIRECTORY "erlmcp-bug-report"
#define DIAGNOSTICS   "diagnostics", "erlmcp_diagnostics", "read"

/* The files of a member. */
static const struct part {
	const char *file;
	const char *command; /* for the local node's control socket */
	const char *module;  /* and function, for the other members */
	const char *function;
	const char *argument;                              /* an atom, or "0" */
	void (*filter)(const char *text, struct buf *ret); /* NULL if the node sends public text */
} parts[] = {
    {"explain.json", "explain", "erlmcp_split_brain_detector", "explain", "json", allowlist_status},
    {"flight.log", "flight", "erlmcp_flight_recorder", "read", "0", allowlist_events},
    {"crashes.txt", DIAGNOSTICS, "crash", NULL},
    {"hangs.txt", DIAGNOSTICS, "hang", NULL},
    {"version.txt", DIAGNOSTICS, "version", NULL},
    {"settings.txt", DIAGNOSTICS, "settings", NULL},
    {"log.txt", DIAGNOSTICS, "log", NULL},
    {"status.json", DIAGNOSTICS, "status", allowlist_status},
    {"metrics.txt", DIAGNOSTICS, "metrics", allowlist_metrics},
};

enum { N_PARTS = ARRAY_LEN(parts) };

struct source {
	struct cli *cli;
	char node[NODE_NAME_MAX]; /* "" unless it is a member */
	json_t *files;            /* received so far, by name; owned */
	size_t parsed_len;        /* of its task's output */
};

struct collection {
	struct cli *cli;
	struct source sources[SOURCES_MAX];
	struct fork_task tasks[SOURCES_MAX];
	size_t n;
};

/* --- Child processes ------------------------------------------------------------------------- */

/* Send text to the parent as a file, and empty it. filter may be NULL. */
static void send_file(int fd, const char *name, struct buf *text,
                      void (*filter)(const char *text, struct buf *ret))
{
	AUTO_BUF filtered = buf_with_limit(FILE_MAX);
	AUTO_BUF line = buf_with_limit(FORK_TASK_OUTPUT_MAX);
	const char *content = buf_text(text);

	if (content != NULL && filter != NULL) {
		filter(content, &filtered);
		content = buf_text(&filtered);
	}
	if (content != NULL)
		json_write_line(&line, json_pack("{s:o}", name, json_text(content)));
	if (buf_status(&line) == ST_OK)
		(void)!file_write_all(fd, line.base, line.len);
	buf_reset(text);
}

static enum status fetch_local_part(const struct cli *c, const struct part *part, struct buf *ret)
{
	const struct control_request request = {c->config.values.data_dir, part->command,
	                                        &part->argument, 1, REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT reply = {0};

	if (control_call(&request, &reply) != ST_OK)
		return ST_CLOSED;
	buf_bytes(ret, reply.out.base, reply.out.len);
	return reply.exit_code == 0 ? ST_OK : ST_UNSUPPORTED;
}

static enum status fetch_remote_part(struct dist_client *client, const char *node,
                                     const struct part *part, struct buf *ret)
{
	AUTO_ARENA arena = arena_with_limit(4096);
	const struct term *argument = strcmp(part->argument, "0") == 0
	                                  ? term_int(&arena, 0)
	                                  : term_atom(&arena, part->argument);
	const struct remote_call call = {node, part->module,      part->function, &argument,
	                                 1,    REQUEST_TIMEOUT_MS};

	return client == NULL ? ST_CLOSED : remote_call_text(client, &call, ret);
}

static void read_member(void *arg, int fd)
{
	const struct source *source = arg;
	const bool local = strcmp(source->node, source->cli->config.values.node_name) == 0;
	struct dist_client *client = local ? NULL : remote_open_for(source->cli, source->node);

	if (local && cli_ping(source->cli) != CLI_OK)
		return;
	if (client != NULL)
		dist_client_limit_silence(client, REMOTE_SILENCE_MS);
	for (const struct part *part = parts; part < parts + N_PARTS; part++) {
		AUTO_BUF text = buf_with_limit(FILE_MAX);
		const enum status st = local ? fetch_local_part(source->cli, part, &text)
		                             : fetch_remote_part(client, source->node, part, &text);

		if (st == ST_OK)
			send_file(fd, part->file, &text, part->filter);
		else if (part == parts && st != ST_UNSUPPORTED)
			break;
	}
	dist_client_close(client);
}

/* Read what is available even if the local node is down or hangs. */
static void read_local_disk(void *arg, int fd)
{
	const struct node_config *config = &((const struct source *)arg)->cli->config.values;
	AUTO_BUF text = buf_with_limit(FILE_MAX);

	config_print_public(config, &text);
	send_file(fd, "settings.txt", &text, NULL);
	diagnostics_read_reports(config->data_dir, "crash", &text);
	send_file(fd, "crashes.txt", &text, NULL);
	diagnostics_read_reports(config->data_dir, "hang", &text);
	send_file(fd, "hangs.txt", &text, NULL);
	if (recorder_read(config->data_dir, 0, &text) == ST_OK)
		send_file(fd, "flight.log", &text, allowlist_events);
}

static void run_doctor(void *arg, int fd)
{
	struct cli own = *((const struct source *)arg)->cli;
	AUTO_BUF text = buf_with_limit(FILE_MAX);

	memset(&own.config, 0, sizeof own.config);
	if (cli_load_config(&own, CLI_LOAD_DIAGNOSE) == CLI_OK)
		doctor_print_public(&own, &text);
	send_file(fd, "doctor.txt", &text, NULL);
	config_close(&own.config);
}

/* --- Collecting ------------------------------------------------------------------------------ */

static void start_source(struct collection *all, void (*read)(void *arg, int fd), const char *node)
{
	struct source *source = &all->sources[all->n];

	*source = (struct source){.cli = all->cli, .files = json_object()};
	(void)snprintf(source->node, sizeof source->node, "%s", node);
	(void)fork_task_start(&all->tasks[all->n++], read, source);
}

static void add_member(struct collection *all, const char *node)
{
	for (size_t i = 0; i < all->n; i++) {
		if (strcmp(all->sources[i].node, node) == 0)
			return;
	}
	if (all->n < SOURCES_MAX)
		start_source(all, read_member, node);
}

/* Members that joined later may be missing from the configuration. */
static void add_members_of_status(struct collection *all, const char *json)
{
	json_auto_t *status = json_loads(json, 0, NULL);
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, member)
		add_member(all, json_get_str(member, "name"));
}

static void receive_files(struct collection *all, struct source *source, const struct buf *output)
{
	while (source->parsed_len < output->len) {
		const char *line = (const char *)output->base + source->parsed_len;
		const char *end = memchr(line, '\n', output->len - source->parsed_len);
		json_auto_t *file = NULL;

		if (end == NULL)
			return;
		file = json_loadb(line, (size_t)(end - line), 0, NULL);
		source->parsed_len += (size_t)(end - line) + 1;
		(void)json_object_update(source->files, file);
		add_members_of_status(all, json_get_str(file, "explain.json"));
	}
}

static void collect_files(struct collection *all)
{
	const struct node_config *config = &all->cli->config.values;
	const int64_t deadline_ms = clock_ms(CLOCK_MONOTONIC) + TOTAL_TIMEOUT_MS;
	bool running = true;

	start_source(all, run_doctor, "");
	start_source(all, read_local_disk, "");
	start_source(all, read_member, config->node_name);
	for (size_t i = 0; i < config->n_expected; i++)
		add_member(all, config->expected[i]);
	while (running && clock_ms(CLOCK_MONOTONIC) < deadline_ms) {
		fork_task_wait(all->tasks, all->n, POLL_MS);
		running = false;
		for (size_t i = 0; i < all->n; i++) {
			receive_files(all, &all->sources[i], &all->tasks[i].out);
			running |= all->tasks[i].fd >= 0;
		}
	}
	for (size_t i = 0; i < all->n; i++)
		fork_task_close(&all->tasks[i]);
}

/* --- The archive ----------------------------------------------------------------------------- */

static const char *describe_response(const struct source *member, bool local)
{
	if (json_object_size(member->files) == N_PARTS)
		return "complete";
	if (json_object_size(member->files) > 0)
		return "incomplete; it is starting or slow";
	return local ? "no response; collected from its data directory"
	             : "no response; run this command on its host too";
}

static void archive_member(struct buf *archive, const struct source *member)
{
	char directory[sizeof TOP_DIRECTORY + NODE_NAME_MAX];
	char *node = directory + sizeof TOP_DIRECTORY;
	const char *name;
	json_t *text;

	(void)snprintf(directory, sizeof directory, TOP_DIRECTORY "/%s", member->node);
	/* The name may come from a peer, and must not lead out of the directory. */
	for (char *c = node; *c != '\0'; c++) {
		if (!isalnum((unsigned char)*c) && (c == node || strchr("@.-", *c) == NULL))
			*c = '_';
	}
	json_object_foreach (member->files, name, text) {
		if (json_string_length(text) > 0)
			tar_add_file(archive, directory, name, json_string_value(text));
	}
}

static void archive_timeline(struct buf *archive, const struct collection *all)
{
	AUTO_BUF text = buf_with_limit(ARCHIVE_MAX);
	struct incident incident;

	incident_init(&incident);
	for (size_t i = SOURCE_LOCAL_NODE; i < all->n; i++) {
		buf_printf(&text, "%s", json_get_str(all->sources[i].files, "flight.log"));
		if (text.len > 0)
			(void)incident_add_events(&incident, &text, all->sources[i].node,
			                          INCIDENT_FILE);
		buf_reset(&text);
	}
	if (incident.n_events > 0 && incident_sort(&incident) == ST_OK)
		incident_format_text(&incident, false, &text);
	if (buf_text(&text) != NULL)
		tar_add_file(archive, TOP_DIRECTORY, "timeline.txt", buf_text(&text));
	incident_close(&incident);
}

/* Build the archive, and print its summary. */
static void build_archive(struct buf *archive, struct collection *all)
{
	AUTO_BUF summary = buf_with_limit(FILE_MAX);

	buf_printf(&summary, "Collected by erlmcp-admin %s\n", ERLMCP_VERSION);
	for (size_t i = SOURCE_LOCAL_NODE; i < all->n; i++) {
		struct source *member = &all->sources[i];

		buf_printf(&summary, "%s: %s", member->node,
		           describe_response(member, i == SOURCE_LOCAL_NODE));
		for (size_t k = 0; i == SOURCE_LOCAL_NODE && k < SOURCE_LOCAL_NODE; k++)
			(void)json_object_update_missing(member->files, all->sources[k].files);
		buf_printf(
		    &summary, "%s%s\n",
		    json_get_str(member->files, "crashes.txt")[0] ? "; has a crash report" : "",
		    json_get_str(member->files, "hangs.txt")[0] ? "; has a hang report" : "");
		archive_member(archive, member);
	}
	archive_timeline(archive, all);
	if (buf_text(&summary) != NULL) {
		tar_add_file(archive, TOP_DIRECTORY, "summary.txt", buf_text(&summary));
		(void)fputs(buf_text(&summary), stdout);
	}
	tar_finish(archive);
}

static bool is_complete(const struct collection *all)
{
	for (size_t i = SOURCE_LOCAL_NODE; i < all->n; i++) {
		if (json_object_size(all->sources[i].files) != N_PARTS)
			return false;
	}
	return true;
}

/* Omitting the alarm's name would not hide it, because the log and the counters show an alarm too.
 */
static bool reveals_weak_cookie(const struct collection *all)
{
	const char *word = alarm_label(ALARM_WEAK_COOKIE);
	struct weak_cookie weak;

	for (size_t i = 0; i < all->n; i++) {
		json_auto_t *status =
		    json_loads(json_get_str(all->sources[i].files, "status.json"), 0, NULL);
		const json_t *member;
		size_t k;

		if (cli_status_has_alarm(status, word))
			return true;
		json_array_foreach (json_object_get(status, "members"), k, member) {
			if (cli_status_has_alarm(json_object_get(member, "report"), word))
				return true;
		}
	}
	/* The flight recorder of a stopped node still has the alarm. */
	return weak_cookie_find(&all->cli->config.values, &weak) && weak.is_exposed;
}

/* Returns 0 or an errno value. An existing file is rejected, because it would keep its mode. */
static int write_new_archive(struct cli *c, const char *path, bool *ret_complete)
{
	const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	AUTO_BUF archive = buf_with_limit(ARCHIVE_MAX);
	struct collection all = {.cli = c};
	int error = 0;

	if (fd < 0)
		return errno;
	diagnostics_allow_phrases(&c->config.values);
	collect_files(&all);
	*ret_complete = is_complete(&all);
	build_archive(&archive, &all);
	if (reveals_weak_cookie(&all))
		(void)fprintf(stderr,
		              "%s: warning: the archive shows that the cookie is weak; rotate the "
		              "cookie before you publish the archive (RB-001, Weak cookie)\n",
		              c->program);
	for (size_t i = 0; i < all.n; i++)
		json_decref(all.sources[i].files);
	if (buf_status(&archive) != ST_OK)
		error = ENOMEM;
	else if (file_write_all(fd, archive.base, archive.len) != ST_OK)
		error = errno;
	if (close(fd) != 0 && error == 0)
		error = errno;
	if (error != 0)
		(void)unlink(path);
	return error;
}

int bug_report_command(struct cli *c)
{
	const int code = cli_load_config(c, CLI_LOAD_CONNECT);
	bool complete = true;
	const int error = code == CLI_OK ? write_new_archive(c, c->args[0], &complete) : 0;

	if (error != 0)
		(void)fprintf(stderr, "%s: cannot write %s: %s; choose another path\n", c->program,
		              c->args[0], strerror(error));
	else if (code == CLI_OK)
		(void)printf("Wrote %s. Inspect it before you share it: tar -xvf %s\n", c->args[0],
		             c->args[0]);
	return error != 0 || !complete ? CLI_FAILED : code;
}
