#include "gateway/catalog/upstream_config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/hmac.h>

#include "gateway/auth/digest_key.h"
#include "gateway/core/state.h"
#include "lib/base/alloc.h"
#include "lib/base/text.h"
#include "mcp/jsonrpc.h"
#include "upstream/catalog.h"
#include "upstream/reload.h"

enum {
	CHECK_INTERVAL_US = 250000,
	CONFIG_DIGEST_BYTES = 32,
	DIGEST_BYTES_SHOWN = 6,
};

struct upstream_config_watch {
	uint8_t digest[CONFIG_DIGEST_BYTES];
	struct upstream_config_report report; /* as last sent to the node */
	json_t *catalog_status;               /* likewise; owned */
	int64_t checked_us;
};

void upstream_config_open(struct gateway *gw)
{
	gw->upstream_config = xcalloc(1, sizeof *gw->upstream_config);
}

void upstream_config_free_watch(struct upstream_config_watch *watch)
{
	if (watch != NULL)
		json_decref(watch->catalog_status);
	free(watch);
}

bool upstream_config_is_unloaded(const struct gateway *gw)
{
	return gw->config.upstreams != NULL && upstream_set_is_unloaded(gw->config.upstreams);
}

/* The definitions may contain a password that nothing marks as one. The digest is keyed with the
 * cluster's random secret, so that it cannot be used to test guesses. text is left empty if there
 * is nothing to compare yet. */
static void update_digest(struct gateway *gw, char text[2 * DIGEST_BYTES_SHOWN + 1])
{
	static const uint8_t label[] = "erlmcp: upstream definitions";
	const char *definitions =
	    gw->config.upstreams == NULL ? NULL : upstream_set_definitions(gw->config.upstreams);
	uint8_t *digest = gw->upstream_config->digest;
	uint8_t key[CONFIG_DIGEST_BYTES];

	memset(digest, 0, CONFIG_DIGEST_BYTES);
	if (definitions == NULL && !upstream_config_is_unloaded(gw))
		memcpy(text, "none", sizeof "none");
	if (definitions != NULL && !frontend_is_rejecting(gw->frontend))
		digest_key_load(gw);
	if (definitions == NULL || !gw->digest_key_known ||
	    HMAC(EVP_sha256(), gw->digest_key, sizeof gw->digest_key, label, sizeof label, key,
	         NULL) == NULL ||
	    HMAC(EVP_sha256(), key, sizeof key, (const uint8_t *)definitions, strlen(definitions),
	         digest, NULL) == NULL)
		return;
	hex_encode(digest, DIGEST_BYTES_SHOWN, text);
}

static void update_invalid_alarm(struct gateway *gw, const struct upstream_config_report *report)
{
	char text[ALARM_TEXT_MAX];

	(void)snprintf(text, sizeof text, "%.320s. %s Run `erlmcp validate`", report->error,
	               report->unloaded
	                   ? "This node votes, but serves no MCP requests."
	                   : "Previous definitions stay in force only without a revision.");
	frontend_set_alarm(gw->frontend, ALARM_UPSTREAMS_INVALID, NULL); /* to replace its text */
	frontend_set_alarm(gw->frontend, ALARM_UPSTREAMS_INVALID,
	                   report->error[0] == '\0' ? NULL : text);
}

static void update_report(struct gateway *gw)
{
	struct upstream_config_report *previous = &gw->upstream_config->report;
	struct upstream_config_report report = {.unloaded = upstream_config_is_unloaded(gw)};
	char error[UPSTREAM_REASON_MAX];
	bool error_changed;

	update_digest(gw, report.digest);
	if (gw->config.upstreams != NULL &&
	    upstream_set_find_config_error(gw->config.upstreams, error))
		(void)snprintf(report.error, sizeof report.error, "%.399s", error);
	error_changed =
	    report.unloaded != previous->unloaded || strcmp(report.error, previous->error) != 0;
	if (error_changed || strcmp(report.digest, previous->digest) != 0)
		frontend_notify_node(gw->frontend, TO_NODE_UPSTREAM_CONFIG, &report, sizeof report);
	if (error_changed)
		update_invalid_alarm(gw, &report);
	*previous = report;
}

static void report_catalog_status(struct gateway *gw)
{
	json_t *status =
	    gw->config.upstreams == NULL ? NULL : upstream_set_catalog_status(gw->config.upstreams);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (status == NULL || status == gw->upstream_config->catalog_status)
		return;
	json_decref(gw->upstream_config->catalog_status);
	gw->upstream_config->catalog_status = json_incref(status);
	rpc_put_value(&text, status);
	if (buf_status(&text) == ST_OK)
		frontend_notify_node(gw->frontend, TO_NODE_CATALOG_STATUS, text.base, text.len);
}

void upstream_config_tick(struct gateway *gw)
{
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct upstream_config_watch *w = gw->upstream_config;

	if (frontend_is_loading(gw->frontend))
		return;
	report_catalog_status(gw);
	if (now_us - w->checked_us < CHECK_INTERVAL_US)
		return;
	w->checked_us = now_us;
	update_report(gw);
}

const uint8_t *upstream_config_digest(const struct gateway *gw)
{
	return gw->upstream_config->report.digest[0] == '\0' ? NULL : gw->upstream_config->digest;
}
