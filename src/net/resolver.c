/* Asynchronous host name resolution; see resolver.h.
 *
 * Each lookup has its own thread, because getaddrinfo() cannot be interrupted and blocks for half a
 * minute if no name server responds. On libuv's thread pool it would delay other work, such as Raft
 * log writes, and node shutdown. The loop and the thread each hold a reference to the lookup, and
 * the last one released frees it. The thread wakes the loop only if the lookup is still pending. */
#include "net/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "base/address.h"
#include "net/limits.h"

struct net_resolve {
	uv_async_t done;           /* wakes the loop; must stay allocated until closed */
	net_resolve_cb cb;         /* loop thread only */
	void *arg;                 /* passed to cb */
	pthread_mutex_t lock;      /* protects the fields below */
	unsigned owners;
	bool wanted;               /* the thread may still signal `done` */
	struct address_list found; /* result, empty on failure */
	char host[];               /* host name to resolve */
};

static void let_go(struct net_resolve *r)
{
	unsigned left;

	pthread_mutex_lock(&r->lock);
	left = --r->owners;
	pthread_mutex_unlock(&r->lock);
	if (left > 0)
		return;
	pthread_mutex_destroy(&r->lock);
	free(r);
}

static void loop_let_go(uv_handle_t *handle)
{
	let_go(handle->data);
}

static void *resolve(void *arg)
{
	struct net_resolve *r = arg;
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *res = NULL;
	int failed = getaddrinfo(r->host, NULL, &hints, &res);

	pthread_mutex_lock(&r->lock);
	if (failed == 0)
		address_list_from(res, &r->found);
	if (r->wanted)
		(void)uv_async_send(&r->done);
	pthread_mutex_unlock(&r->lock);
	if (failed == 0)
		freeaddrinfo(res);
	let_go(r);
	return NULL;
}

static void resolved(uv_async_t *handle)
{
	struct net_resolve *r = handle->data;
	struct address_list found;

	pthread_mutex_lock(&r->lock);
	r->wanted = false;
	found = r->found;
	pthread_mutex_unlock(&r->lock);
	uv_close((uv_handle_t *)handle, loop_let_go);
	r->cb(r->arg, found.n > 0 ? &found : NULL);
}

static bool thread_start(struct net_resolve *r)
{
	pthread_attr_t attributes;
	pthread_t thread;
	bool started;

	if (pthread_attr_init(&attributes) != 0)
		return false;
	started = pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED) == 0 &&
	          pthread_attr_setstacksize(&attributes, NET_RESOLVE_STACK) == 0 &&
	          pthread_create(&thread, &attributes, resolve, r) == 0;
	pthread_attr_destroy(&attributes);
	return started;
}

enum status net_resolve_start(struct uv_loop_s *loop, const char *host, net_resolve_cb cb,
                              void *arg, struct net_resolve **ret)
{
	size_t len = strlen(host) + 1;
	struct net_resolve *r = calloc(1, sizeof *r + len);

	if (r == NULL)
		return ST_NOMEM;
	r->cb = cb;
	r->arg = arg;
	r->owners = 2;
	r->wanted = true;
	memcpy(r->host, host, len);
	if (pthread_mutex_init(&r->lock, NULL) != 0)
		goto err_question;
	if (uv_async_init(loop, &r->done, resolved) != 0)
		goto err_lock;
	r->done.data = r;
	if (!thread_start(r)) {
		r->owners = 1;
		uv_close((uv_handle_t *)&r->done, loop_let_go);
		return ST_IO;
	}
	*ret = r;
	return ST_OK;
err_lock:
	pthread_mutex_destroy(&r->lock);
err_question:
	free(r);
	return ST_IO;
}

void net_resolve_cancel(struct net_resolve *r)
{
	pthread_mutex_lock(&r->lock);
	r->wanted = false;
	pthread_mutex_unlock(&r->lock);
	uv_close((uv_handle_t *)&r->done, loop_let_go);
}
