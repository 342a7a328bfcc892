#include "lib/os/sd_notify.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"

enum {
	DATAGRAM_MAX = 512,        /* bytes per datagram */
	DECIMAL = 10,              /* base of numeric environment variables */
	US_PER_MS = 1000,          /* libuv timers use milliseconds */
	HEARTBEATS_PER_TIMEOUT = 2 /* as sd_watchdog_enabled(3) recommends */
};

struct sd_notifier {
	uv_timer_t heartbeat;    /* sends watchdog messages */
	struct sockaddr_un addr; /* the service manager's socket */
	socklen_t addr_len;      /* excludes the unused part of sun_path */
	int fd;                  /* an unbound datagram socket */
	bool unhealthy;          /* watchdog messages are withheld */
};

static void send_notification(const struct sd_notifier *n, const char *text)
{
	if (n == NULL)
		return;
	/* Ignore errors from a full or closed socket: the next notification supersedes this one. */
	(void)sendto(n->fd, text, strlen(text), MSG_DONTWAIT | MSG_NOSIGNAL,
	             (const struct sockaddr *)&n->addr, n->addr_len);
}

static void on_heartbeat(uv_timer_t *timer)
{
	const struct sd_notifier *n = timer->data;

	if (!n->unhealthy)
		send_notification(n, "WATCHDOG=1");
}

void notify_set_healthy(struct sd_notifier *n, bool healthy)
{
	if (n == NULL)
		return;
	n->unhealthy = !healthy;
	/* After a skipped message, the next periodic one could be too late. */
	if (uv_is_active((uv_handle_t *)&n->heartbeat))
		on_heartbeat(&n->heartbeat);
}

static bool parse_address(const char *socket, struct sockaddr_un *addr, socklen_t *addr_len)
{
	const size_t len = strlen(socket);

	if ((socket[0] != '/' && socket[0] != '@') || len < 2 || len >= sizeof addr->sun_path)
		return false;
	memset(addr, 0, sizeof *addr);
	addr->sun_family = AF_UNIX;
	memcpy(addr->sun_path, socket, len);
	if (socket[0] == '@')
		addr->sun_path[0] = '\0';
	*addr_len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
	return true;
}

struct sd_notifier *notify_open(struct uv_loop_s *uv, const char *socket_path, uint64_t watchdog_us)
{
	const uint64_t period_ms = watchdog_us / HEARTBEATS_PER_TIMEOUT / US_PER_MS;
	struct sd_notifier *n;

	if (socket_path == NULL)
		return NULL;
	n = xcalloc(1, sizeof *n);
	if (!parse_address(socket_path, &n->addr, &n->addr_len))
		goto out_free;
	n->fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (n->fd < 0)
		goto out_free;
	(void)uv_timer_init(uv, &n->heartbeat);
	n->heartbeat.data = n;
	if (period_ms > 0)
		(void)uv_timer_start(&n->heartbeat, on_heartbeat, 0, period_ms);
	uv_unref((uv_handle_t *)&n->heartbeat);
	return n;

out_free:
	free(n);
	return NULL;
}

static uint64_t getenv_uint(const char *name)
{
	const char *text = getenv(name);
	char *end = NULL;
	unsigned long long value;

	if (text == NULL || *text == '\0')
		return 0;
	errno = 0;
	value = strtoull(text, &end, DECIMAL);
	return errno == 0 && *end == '\0' ? value : 0;
}

struct sd_notifier *notify_open_from_environment(struct uv_loop_s *uv)
{
	const uint64_t pid = getenv_uint("WATCHDOG_PID");
	const bool ours = pid == 0 || pid == (uint64_t)getpid();

	return notify_open(uv, getenv("NOTIFY_SOCKET"), ours ? getenv_uint("WATCHDOG_USEC") : 0);
}

void notify_ready(struct sd_notifier *n)
{
	send_notification(n, "READY=1");
}

void notify_status(struct sd_notifier *n, const char *text)
{
	char line[DATAGRAM_MAX];

	(void)snprintf(line, sizeof line, "STATUS=%s", text);
	send_notification(n, line);
}

void notify_starting(struct sd_notifier *n, const char *text, uint64_t extend_us)
{
	char lines[DATAGRAM_MAX];

	(void)snprintf(lines, sizeof lines, "EXTEND_TIMEOUT_USEC=%llu\nSTATUS=%s",
	               (unsigned long long)extend_us, text);
	send_notification(n, lines);
}

void notify_stopping(struct sd_notifier *n, uint64_t extend_us)
{
	char lines[DATAGRAM_MAX];

	(void)snprintf(lines, sizeof lines, "STOPPING=1\nSTATUS=stopping\nEXTEND_TIMEOUT_USEC=%llu",
	               (unsigned long long)extend_us);
	send_notification(n, lines);
}

static void on_closed(uv_handle_t *handle)
{
	free(handle->data);
}

void notify_close(struct sd_notifier *n)
{
	if (n == NULL)
		return;
	(void)close(n->fd);
	n->fd = -1;
	uv_close((uv_handle_t *)&n->heartbeat, on_closed);
}
