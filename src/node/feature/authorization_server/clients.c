#include "node/feature/authorization_server/clients.h"

#include <stdio.h>
#include <stdlib.h>

#include "auth/authorization_server/client.h"
#include "auth/authorization_server/login.h"
#include "auth/authorization_server/redirect.h"
#include "gateway/audit/client.h"
#include "gateway/auth/auth.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/http/io/fetch.h"
#include "lib/os/text_file.h"
#include "lib/web/form.h"
#include "node/feature/fetch/guard.h"
#include "replication/table/mirror.h"

enum {
	CLIENTS_FILE_MAX = 1 << 20,
	CACHE_ENTRIES_MAX = 256,
	CACHE_FRESH_S = 300,
	CACHE_STALE_S = 86400, /* for a document that cannot be fetched again */
	/* The rate also bounds the number of fetches in progress. */
	FETCH_WINDOW_US = 60 * 1000 * 1000,
	FETCHES_PER_NODE = 60,
	FETCHES_PER_NETWORK = 20,
};

/* A request that waits for a metadata document. */
struct lookup {
	struct queue link;
	struct frontend *frontend;
	struct frontend_client browser;
	struct http_fetch fetch;
	struct client_directory *directory;
	const struct http_request *request;
	client_result_cb on_result; /* NULL once the browser has disconnected */
	char url[CLIENT_ID_SIZE];
};

json_t *client_directory_load(const char *path, const char **ret_cause)
{
	json_t *clients = json_object();
	json_auto_t *documents = NULL;
	AUTO_BUF text = buf_with_limit(CLIENTS_FILE_MAX);

	if (text_file_read(path, &text, ret_cause) == ST_OK) {
		documents =
		    json_loadb((const char *)text.base, text.len, JSON_REJECT_DUPLICATES, NULL);
		*ret_cause = json_is_array(documents) ? NULL : "it is not a JSON array";
	}
	for (size_t i = 0; i < json_array_size(documents) && *ret_cause == NULL; i++) {
		const json_t *document = json_array_get(documents, i);
		const char *id = json_opt_str(document, "client_id");

		if (id == NULL)
			*ret_cause = "an entry has no client_id";
		else
			(void)json_object_set_new(clients, id,
			                          client_of_document(document, id, "*", ret_cause));
	}
	if (*ret_cause == NULL)
		return clients;
	json_decref(clients);
	return NULL;
}

static void cache_client(struct client_directory *directory, const char *url, json_t *client,
                         int64_t now_us)
{
	if (directory->cache == NULL)
		directory->cache = json_object();
	if (json_object_size(directory->cache) >= CACHE_ENTRIES_MAX)
		(void)json_object_clear(directory->cache);
	(void)json_object_set_new(
	    directory->cache, url,
	    json_pack("{s:O,s:I}", "client", client, "fetched_us", (json_int_t)now_us));
}

/* Returns a new reference, or NULL. */
static json_t *find_cached(const struct client_directory *directory, const char *url,
                           int64_t max_age_s, int64_t now_us)
{
	const json_t *entry = json_object_get(directory->cache, url);

	return json_get_int(entry, "fetched_us") + max_age_s * 1000000 > now_us
	           ? json_incref(json_object_get(entry, "client"))
	           : NULL;
}

static void free_lookup(struct lookup *lookup)
{
	queue_remove(&lookup->link);
	http_fetch_close(&lookup->fetch);
	free(lookup);
}

/* The fetch continues, or aborted requests could use up a client's fetches and cache nothing. */
static void on_disconnect(struct frontend_client *browser)
{
	CONTAINER_OF(browser, struct lookup, browser)->on_result = NULL;
}

void client_directory_stop(struct client_directory *directory)
{
	QUEUE_EACH (struct lookup, lookup, &directory->lookups, link) {
		if (lookup->on_result != NULL)
			frontend_detach(&lookup->browser);
		free_lookup(lookup);
	}
}

static void on_document(struct http_fetch *fetch)
{
	struct lookup *lookup = CONTAINER_OF(fetch, struct lookup, fetch);
	struct frontend *f = lookup->frontend;
	char cause[HTTP_FETCH_FAILURE_SIZE + 192];
	struct client_result result = {NULL, 400, cause};
	json_auto_t *document = NULL;
	json_auto_t *client = NULL;

	if (fetch->failure[0] != '\0') {
		result.http_status = 503;
		(void)snprintf(
		    cause, sizeof cause,
		    "cannot fetch the client's metadata document: %s. If the server has no "
		    "internet access, its operator must set fetch_proxy or "
		    "account_client_hosts=none",
		    fetch->failure);
	} else if (fetch->code != 200) {
		result.http_status = fetch->code >= 500 || fetch->code == 429 ? 503 : 400;
		(void)snprintf(cause, sizeof cause,
		               "the client's metadata document has HTTP status %u", fetch->code);
	} else {
		document = client_parse_json(buf_view(&fetch->body));
		client = client_of_document(document, lookup->url, lookup->directory->hosts,
		                            &result.cause);
	}
	if (client != NULL)
		cache_client(lookup->directory, lookup->url, client, frontend_now_us(f));
	else if (result.http_status == 503)
		client =
		    find_cached(lookup->directory, lookup->url, CACHE_STALE_S, frontend_now_us(f));
	else
		(void)json_object_del(lookup->directory->cache, lookup->url);
	result.client = client;
	if (lookup->on_result != NULL) {
		frontend_detach(&lookup->browser);
		lookup->on_result(f, lookup->browser.connection, lookup->request, &result);
	}
	free_lookup(lookup);
}

static bool has_login(struct frontend *f, const char *client_id)
{
	const struct table_mirror *logins = auth_logins(gateway_of(f));
	struct login_hash hash;
	struct login login;

	if (login_hash(client_id, strlen(client_id), &hash) != ST_OK)
		return false;
	for (size_t i = 0; i < logins->n_rows; i++) {
		if (login_decode(logins->rows[i].value, &login) &&
		    login_hash_equals(&hash, &login.hashes.client_id))
			return true;
	}
	return false;
}

/* All buckets have one capacity, so a fetch costs a network more than it costs the node. A client
 * that someone has logged in with also has a bucket of its own. */
static bool admit_fetch(struct client_directory *directory, struct frontend *f, uint64_t connection,
                        const struct http_head *head, const char *url)
{
	const uint64_t cost = FETCHES_PER_NODE / FETCHES_PER_NETWORK;
	struct allowance *fetches = &directory->fetches;
	const int64_t now_us = frontend_now_us(f);
	char network[ADDRESS_NETWORK_TEXT_MAX];

	fetches->capacity = FETCHES_PER_NODE;
	fetches->refill_us = FETCH_WINDOW_US;
	(void)address_network_text(gateway_client_network(gateway_of(f), connection, head),
	                           network);
	return (allowance_take(fetches, allowance_key(network, 1), cost, now_us) &&
	        allowance_take(fetches, allowance_key(NULL, 0), 1, now_us)) ||
	       (has_login(f, url) && allowance_take(fetches, allowance_key(url, 2), cost, now_us));
}

/* Returns false if out of memory. */
static bool start_lookup(const struct lookup *initial, struct frontend *f, uint64_t connection)
{
	const struct http_client_request get = {
	    .method = "GET",
	    .url = initial->url,
	    .headers = "Accept: application/json\nUser-Agent: erlmcp/" ERLMCP_VERSION "\n",
	    .guard = fetch_guard(),
	    .client_chose_url = true};
	struct lookup *lookup = xmalloc(sizeof *lookup);

	*lookup = *initial;
	queue_init(&lookup->link);
	queue_push(&lookup->directory->lookups, &lookup->link);
	if (http_fetch_start(&lookup->fetch, lookup->directory->pool, &get, CLIENT_METADATA_MAX,
	                     on_document) != ST_OK) {
		free_lookup(lookup);
		return false;
	}
	lookup->browser.on_disconnect = on_disconnect;
	frontend_attach(f, &lookup->browser, connection);
	return true;
}

void client_directory_find(struct client_directory *directory, struct frontend *f,
                           uint64_t connection, const struct http_request *request,
                           client_result_cb on_result)
{
	struct lookup lookup = {
	    .frontend = f, .directory = directory, .request = request, .on_result = on_result};
	const enum status st =
	    form_field(request->head.query, "client_id", lookup.url, sizeof lookup.url);
	struct client_result result = {
	    NULL, 400,
	    "client_id is unknown, or its host is not in account_client_hosts. If that setting "
	    "has changed, log out in the client (`claude mcp logout NAME`) and log in again"};
	json_t *client = json_incref(json_object_get(directory->configured, lookup.url));

	if (client == NULL)
		client = find_cached(directory, lookup.url, CACHE_FRESH_S, frontend_now_us(f));
	if (client == NULL)
		client = client_of_id(lookup.url, directory->hosts);
	if (client == NULL && st == ST_OK && client_url_is_allowed(lookup.url, directory->hosts)) {
		if (!admit_fetch(directory, f, connection, &request->head, lookup.url))
			result = (struct client_result){
			    NULL, 429, "too many requests name new clients; try again in a minute"};
		else if (!start_lookup(&lookup, f, connection))
			result = (struct client_result){NULL, 503, status_text(ST_NOMEM)};
		else
			return;
		client = find_cached(directory, lookup.url, CACHE_STALE_S, frontend_now_us(f));
	}
	result.client = client;
	on_result(f, connection, request, &result);
	json_decref(client);
}
