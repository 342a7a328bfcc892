/* Standalone EPMD. See daemon.h. */
#include "erlang/epmd/daemon.h"

#include <signal.h>
#include <string.h>
#include <uv.h>

#include "lib/net/listener.h"

enum { N_SIGNALS = 2 };

struct epmd_daemon {
	uv_loop_t loop;
	struct epmd_service *service;
	uv_signal_t signals[N_SIGNALS]; /* SIGTERM and SIGINT */
	bool stopping;
};

static void stop_daemon(void *arg)
{
	struct epmd_daemon *d = arg;

	if (d->stopping)
		return;
	d->stopping = true;
	epmd_service_close(d->service, NULL, NULL);
	for (size_t i = 0; i < N_SIGNALS; i++)
		uv_close((uv_handle_t *)&d->signals[i], NULL);
}

static void on_stop_signal(uv_signal_t *handle, int signum)
{
	(void)signum;
	stop_daemon(handle->data);
}

enum status epmd_daemon_run(const struct epmd_endpoint *at)
{
	static const int signums[N_SIGNALS] = {SIGTERM, SIGINT};
	struct epmd_daemon d;
	bool failed = false;
	enum status st;

	(void)listener_raise_fd_limit();
	memset(&d, 0, sizeof d);
	if (uv_loop_init(&d.loop) != 0)
		return ST_NOMEM;
	st = epmd_service_open(&d.loop, at, true, stop_daemon, &d, &d.service);
	if (st != ST_OK) {
		(void)uv_run(&d.loop, UV_RUN_DEFAULT); /* closes any listeners that did open */
		(void)uv_loop_close(&d.loop);
		return st;
	}
	for (size_t i = 0; i < N_SIGNALS; i++) {
		d.signals[i].data = &d;
		failed |= uv_signal_init(&d.loop, &d.signals[i]) != 0;
		failed |= uv_signal_start(&d.signals[i], on_stop_signal, signums[i]) != 0;
	}
	if (failed)
		stop_daemon(&d);
	uv_run(&d.loop, UV_RUN_DEFAULT);
	return uv_loop_close(&d.loop) != 0 || failed ? ST_IO : ST_OK;
}
