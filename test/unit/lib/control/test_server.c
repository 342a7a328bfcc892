#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include "lib/control/server.h"
#include "lib/control/wire.h"
#include "testing.h"

/* A control socket server that runs on the test's thread. Clients run in libuv's thread pool. */
struct fixture {
	uv_loop_t loop;
	struct control_server *control;
	char dir[512];
	char root[64];        /* temporary directory, removed at teardown */
	uint64_t deferred_id; /* ID of the request whose reply is deferred */
	unsigned disconnects;
};

struct call {
	uv_work_t work;
	const char *dir;
	const char *command;
	const char *arg;
	int timeout_ms;
	enum status st;
	struct control_result reply;
};

static void on_request(void *arg, uint64_t id, const char *command, const char *const *args,
                       size_t n_args)
{
	struct fixture *f = arg;

	if (strcmp(command, "echo") == 0)
		control_reply_text(f->control, id, 3, n_args > 0 ? args[0] : "nothing",
		                   "error text");
	else
		f->deferred_id = id;
}

static void on_disconnect(void *arg, uint64_t id)
{
	struct fixture *f = arg;

	assert_int_equal(id, f->deferred_id);
	f->disconnects++;
	uv_stop(&f->loop);
}

static void open_control(struct fixture *f)
{
	const struct control_server_ops ops = {f, on_request, on_disconnect};
	char reason[256];

	assert_int_equal(
	    control_server_open(&f->loop, f->dir, &ops, &f->control, reason, sizeof reason), ST_OK);
}

static void set_up(struct fixture *f, const char *subdir)
{
	memset(f, 0, sizeof *f);
	(void)snprintf(f->root, sizeof f->root, "/tmp/erlmcp-control-XXXXXX");
	assert_non_null(mkdtemp(f->root));
	(void)snprintf(f->dir, sizeof f->dir, "%s%s", f->root, subdir);
	if (subdir[0] != '\0')
		assert_int_equal(mkdir(f->dir, 0700), 0);
	assert_int_equal(uv_loop_init(&f->loop), 0);
}

static void on_closed(void *arg)
{
	*(bool *)arg = true;
}

static void tear_down(struct fixture *f)
{
	char secret[sizeof f->dir + 32];
	bool done = false;

	if (f->control != NULL) {
		control_server_close(f->control, on_closed, &done);
		assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
		assert_true(done);
		control_server_free(f->control);
	}
	assert_int_equal(uv_loop_close(&f->loop), 0);
	(void)snprintf(secret, sizeof secret, "%s/" CONTROL_SECRET_FILE, f->dir);
	(void)unlink(secret);
	if (strcmp(f->dir, f->root) != 0)
		assert_int_equal(rmdir(f->dir), 0);
	assert_int_equal(rmdir(f->root), 0);
}

static void run_call(uv_work_t *w)
{
	struct call *call = w->data;
	const struct control_request request = {call->dir, call->command, &call->arg,
	                                        call->arg == NULL ? 0 : 1, call->timeout_ms};

	call->st = control_call(&request, &call->reply);
}

static void on_call_done(uv_work_t *w, int status)
{
	(void)status;
	uv_stop(w->loop);
}

static struct call *start_call(struct fixture *f, const char *command, const char *arg,
                               int timeout_ms)
{
	struct call *call = calloc(1, sizeof *call);

	assert_non_null(call);
	call->work.data = call;
	call->dir = f->dir;
	call->command = command;
	call->arg = arg;
	call->timeout_ms = timeout_ms;
	assert_int_equal(uv_queue_work(&f->loop, &call->work, run_call, on_call_done), 0);
	return call;
}

static void assert_echo(struct fixture *f, const char *arg)
{
	struct call *call = start_call(f, "echo", arg, 20000);

	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(call->st, ST_OK);
	assert_int_equal(call->reply.exit_code, 3);
	assert_string_equal((const char *)call->reply.out.base, arg);
	assert_string_equal((const char *)call->reply.err.base, "error text");
	buf_close(&call->reply.out);
	buf_close(&call->reply.err);
	free(call);
}

TEST(request_is_served_on_owner_only_socket)
{
	struct fixture f;
	struct stat info;
	char path[600];

	set_up(&f, "");
	open_control(&f);
	(void)snprintf(path, sizeof path, "%s/control.sock", f.dir);
	assert_int_equal(stat(path, &info), 0);
	assert_int_equal(info.st_mode & 0777, 0600);
	assert_echo(&f, "hello");
	tear_down(&f);
}

TEST(large_request_and_reply_are_delivered)
{
	const size_t len = 900000;
	char *text = malloc(len + 1);
	struct fixture f;

	assert_non_null(text);
	memset(text, 'x', len);
	text[len] = '\0';
	set_up(&f, "");
	open_control(&f);
	assert_echo(&f, text);
	free(text);
	tear_down(&f);
}

TEST(path_longer_than_sun_path_is_supported)
{
	char subdir[210];
	struct fixture f;

	memset(subdir, 'd', sizeof subdir);
	subdir[0] = '/';
	subdir[sizeof subdir - 1] = '\0';
	set_up(&f, subdir);
	open_control(&f);
	assert_echo(&f, "far away");
	tear_down(&f);
}

TEST(client_disconnect_is_reported_and_reply_dropped)
{
	struct fixture f;
	struct call *call;

	set_up(&f, "");
	open_control(&f);
	call = start_call(&f, "wait", NULL, 50);
	while (f.disconnects == 0)
		(void)uv_run(&f.loop, UV_RUN_DEFAULT);
	control_reply_text(f.control, f.deferred_id, 0, "too late", NULL);
	while (uv_run(&f.loop, UV_RUN_NOWAIT) != 0 && call->st == ST_OK)
		;
	assert_int_equal(call->st, ST_TIMEOUT);
	tear_down(&f);
	free(call);
}

TEST(missing_socket_is_distinguished_from_stale_socket)
{
	const struct control_request request = {"/tmp/erlmcp-no-such-directory", "ping", NULL, 0,
	                                        100};
	struct control_result reply;
	struct sockaddr_un sa = {.sun_family = AF_UNIX};
	struct fixture f;
	struct control_request stale = request;
	int fd;

	assert_int_equal(control_call(&request, &reply), ST_NOT_FOUND);
	set_up(&f, "");
	(void)snprintf(sa.sun_path, sizeof sa.sun_path, "%.90s/control.sock", f.dir);
	fd = socket(AF_UNIX, SOCK_STREAM, 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&sa, sizeof sa), 0);
	close(fd);
	stale.data_dir = f.dir;
	assert_int_equal(control_call(&stale, &reply), ST_REFUSED);
	/* A stale socket file is replaced. */
	open_control(&f);
	assert_echo(&f, "again");
	tear_down(&f);
}

TEST(socket_of_running_node_is_not_replaced)
{
	const struct control_server_ops ops = {NULL, on_request, NULL};
	struct control_server *second;
	struct fixture f;
	char reason[256];

	set_up(&f, "");
	open_control(&f);
	assert_int_equal(control_server_open(&f.loop, f.dir, &ops, &second, reason, sizeof reason),
	                 ST_EXISTS);
	assert_non_null(strstr(reason, "another node is running"));
	assert_echo(&f, "still here");
	tear_down(&f);
}

/* Send bytes on a new connection, and expect a reply that contains text. */
static void assert_raw_reply(struct fixture *f, const struct buf *bytes, const char *text)
{
	struct sockaddr_un sa = {.sun_family = AF_UNIX};
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
	char reply[512];
	ssize_t n = -1;

	(void)snprintf(sa.sun_path, sizeof sa.sun_path, "%.90s/control.sock", f->dir);
	assert_int_equal(connect(fd, (struct sockaddr *)&sa, sizeof sa), 0);
	assert_int_equal(write(fd, bytes->base, bytes->len), bytes->len);
	while (n <= 0) {
		(void)uv_run(&f->loop, UV_RUN_ONCE);
		n = read(fd, reply, sizeof reply);
	}
	assert_true(memmem(reply, (size_t)n, text, strlen(text)) != NULL);
	close(fd);
}

/* Append the frame with the server's secret, with flip XORed into its last byte. */
static void put_secret(const struct fixture *f, struct buf *b, uint8_t flip)
{
	uint8_t frame[CONTROL_SECRET_FRAME_SIZE];
	uint8_t secret[CONTROL_SECRET_SIZE];
	char path[sizeof f->dir + 32];
	int fd;

	(void)snprintf(path, sizeof path, "%s/" CONTROL_SECRET_FILE, f->dir);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	assert_int_equal(read(fd, secret, sizeof secret), sizeof secret);
	close(fd);
	secret[sizeof secret - 1] ^= flip;
	control_secret_encode(secret, frame);
	buf_bytes(b, frame, sizeof frame);
}

TEST(request_without_the_secret_is_denied)
{
	struct fixture f;
	struct buf b;

	set_up(&f, "");
	open_control(&f);
	buf_init(&b, 256);
	control_request_encode(&b, "echo", NULL, 0);
	assert_raw_reply(&f, &b, "permission denied");
	for (uint8_t flip = 0; flip < 2; flip++) {
		buf_reset(&b);
		put_secret(&f, &b, flip);
		control_request_encode(&b, "echo", NULL, 0);
		assert_raw_reply(&f, &b, flip ? "permission denied" : "nothing");
	}
	buf_close(&b);
	tear_down(&f);
}

TEST(malformed_request_gets_error_reply)
{
	static const uint8_t bad[] = {0, 0, 0, 2, 9, 9};
	struct fixture f;
	struct buf b;

	set_up(&f, "");
	open_control(&f);
	buf_init(&b, 256);
	put_secret(&f, &b, 0);
	buf_bytes(&b, bad, sizeof bad);
	assert_raw_reply(&f, &b, "cannot read this request");
	buf_close(&b);
	assert_echo(&f, "still here");
	tear_down(&f);
}

TEST(idle_clients_do_not_block_new_clients)
{
	struct sockaddr_un sa = {.sun_family = AF_UNIX};
	int fds[CONTROL_CLIENTS_MAX + 4];
	struct fixture f;

	set_up(&f, "");
	open_control(&f);
	(void)snprintf(sa.sun_path, sizeof sa.sun_path, "%.90s/control.sock", f.dir);
	for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
		fds[i] = socket(AF_UNIX, SOCK_STREAM, 0);
		assert_int_equal(connect(fds[i], (struct sockaddr *)&sa, sizeof sa), 0);
		(void)uv_run(&f.loop, UV_RUN_NOWAIT);
	}
	assert_echo(&f, "let me in");
	for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
		close(fds[i]);
	tear_down(&f);
}

TEST(simultaneous_requests_take_turns_with_the_loop)
{
	struct sockaddr_un sa = {.sun_family = AF_UNIX};
	AUTO_BUF request = buf_with_limit(256);
	int fds[CONTROL_CLIENTS_MAX];
	struct fixture f;

	set_up(&f, "");
	open_control(&f);
	put_secret(&f, &request, 0);
	control_request_encode(&request, "defer", NULL, 0);
	(void)snprintf(sa.sun_path, sizeof sa.sun_path, "%.90s/control.sock", f.dir);
	for (size_t i = 0; i < CONTROL_CLIENTS_MAX; i++) {
		fds[i] = socket(AF_UNIX, SOCK_STREAM, 0);
		assert_int_equal(connect(fds[i], (struct sockaddr *)&sa, sizeof sa), 0);
		assert_int_equal(write(fds[i], request.base, request.len), request.len);
	}
	for (int i = 0; i < 4 * CONTROL_CLIENTS_MAX; i++) {
		const uint64_t before = f.deferred_id;

		(void)uv_run(&f.loop, UV_RUN_NOWAIT);
		assert_in_range(f.deferred_id - before, 0, 1);
	}
	assert_int_equal(f.deferred_id, CONTROL_CLIENTS_MAX);
	tear_down(&f);
	for (size_t i = 0; i < CONTROL_CLIENTS_MAX; i++)
		close(fds[i]);
}
