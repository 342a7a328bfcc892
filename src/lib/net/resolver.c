/* Asynchronous host name resolution; see resolver.h.
 *
 * Each lookup has its own thread, because getaddrinfo() cannot be interrupted and blocks for half a
 * minute if no name server responds. On libuv's thread pool it would delay other work, such as Raft
 * log writes, and node shutdown. The loop and the thread each hold a reference to the lookup, and
 * the last one released frees it. The thread wakes the loop only if the lookup is still pending. */
#include "lib/net/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "lib/base/address.h"
#include "lib/base/alloc.h"
#include "lib/net/limits.h"

struct net_resolve {
	uv_async_t done;      /* wakes the loop; must stay allocated until closed */
	net_resolve_cb cb;    /* loop thread only */
	void *arg;            /* passed to cb */
	pthread_mutex_t lock; /* protects the fields below */
	unsigned refcount;
	bool pending;                  /* the thread may still signal `done` */
	struct address_list addresses; /* result, empty on failure */
	net_lookup_fn lookup;
	max_align_t query[]; /* passed to lookup */
};

static void lookup_unref(struct net_resolve *r)
{
	unsigned refcount;

	pthread_mutex_lock(&r->lock);
	refcount = --r->refcount;
	pthread_mutex_unlock(&r->lock);
	if (refcount > 0)
		return;
	pthread_mutex_destroy(&r->lock);
	free(r);
}

static void on_async_closed(uv_handle_t *handle)
{
	lookup_unref(handle->data);
}

void net_lookup_host(const void *host, struct address_list *ret)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *found;

	ret->n = 0;
	if (getaddrinfo(host, NULL, &hints, &found) != 0)
		return;
	address_list_from_addrinfo(found, ret);
	freeaddrinfo(found);
}

static void *resolver_thread_main(void *arg)
{
	struct net_resolve *r = arg;
	struct address_list addresses = {0};

	r->lookup(r->query, &addresses);
	pthread_mutex_lock(&r->lock);
	r->addresses = addresses;
	if (r->pending)
		(void)uv_async_send(&r->done);
	pthread_mutex_unlock(&r->lock);
	lookup_unref(r);
	return NULL;
}

static void on_resolved(uv_async_t *handle)
{
	struct net_resolve *r = handle->data;
	struct address_list addresses;

	pthread_mutex_lock(&r->lock);
	r->pending = false;
	addresses = r->addresses;
	pthread_mutex_unlock(&r->lock);
	uv_close((uv_handle_t *)handle, on_async_closed);
	r->cb(r->arg, addresses.n > 0 ? &addresses : NULL);
}

static bool start_resolver_thread(struct net_resolve *r)
{
	pthread_attr_t attributes;
	pthread_t thread;
	bool started;

	if (pthread_attr_init(&attributes) != 0)
		return false;
	started = pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED) == 0 &&
	          pthread_attr_setstacksize(&attributes, NET_RESOLVE_STACK) == 0 &&
	          pthread_create(&thread, &attributes, resolver_thread_main, r) == 0;
	pthread_attr_destroy(&attributes);
	return started;
}

enum status net_lookup_start(struct uv_loop_s *loop, const struct net_lookup *lookup,
                             net_resolve_cb cb, void *arg, struct net_resolve **ret)
{
	struct net_resolve *r = xcalloc(1, sizeof *r + lookup->size);

	r->cb = cb;
	r->arg = arg;
	r->refcount = 2;
	r->pending = true;
	r->lookup = lookup->run;
	memcpy(r->query, lookup->query, lookup->size);
	if (pthread_mutex_init(&r->lock, NULL) != 0)
		goto err_free;
	if (uv_async_init(loop, &r->done, on_resolved) != 0)
		goto err_lock;
	r->done.data = r;
	if (!start_resolver_thread(r)) {
		r->refcount = 1;
		uv_close((uv_handle_t *)&r->done, on_async_closed);
		return ST_IO;
	}
	*ret = r;
	return ST_OK;
err_lock:
	pthread_mutex_destroy(&r->lock);
err_free:
	free(r);
	return ST_IO;
}

enum status net_resolve_start(struct uv_loop_s *loop, const char *host, net_resolve_cb cb,
                              void *arg, struct net_resolve **ret)
{
	const struct net_lookup lookup = {net_lookup_host, host, strlen(host) + 1};

	return net_lookup_start(loop, &lookup, cb, arg, ret);
}

void net_resolve_cancel(struct net_resolve *r)
{
	pthread_mutex_lock(&r->lock);
	r->pending = false;
	pthread_mutex_unlock(&r->lock);
	uv_close((uv_handle_t *)&r->done, on_async_closed);
}
