/* Both the node that receives a request and the node that executes it authorize it. Retries,
 * resumed streams and the results of tasks are checked against the current rules and the new
 * request's credential. The arguments of a mutating call are not stored, so a node that no
 * longer has them checks the tool alone, as does the replay of an HTTP+SSE stream. Missing or
 * null arguments count as {}. */
#include "gateway/access/access.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/joined_names.h"
#include "gateway/access/rules.h"
#include "gateway/access/selection_cache.h"
#include "gateway/access/tool_check.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "lib/base/alloc.h"
#include "mcp/catalog_view.h"
#include "upstream/catalog.h"

enum { LOAD_ERROR_MAX = 512, VERDICTS_MAX = 4096 };

/* The comparison of rules with tools pauses for a microsecond per this much work. */
enum { SCAN_WORK_PER_US = 8 };

struct access {
	struct access_rules *rules;    /* owned; NULL only if no file is configured */
	struct access_rules *deny_all; /* owned; rules may point to it */
	char source[1024];             /* the file or revision that they came from */
	bool loaded;                /* rules came from the file, and are not the empty fallback */
	char error[LOAD_ERROR_MAX]; /* why the last load failed, or empty */
	bool error_changed;         /* since the last report */
	bool rules_changed;
	struct selection_cache selections;
	json_t *verdicts; /* under these rules: a boolean for each digest of a question; owned */
	json_t *compared_status; /* upstream_set_catalog_status() at the last comparison; owned */
	char ineffective[FRONTEND_LOG_MAX]; /* what that comparison found, or empty */
	struct tool_scan scan;
	bool is_scanning;
	int64_t next_step_us; /* monotonic */
};

/* --- Loading --------------------------------------------------------------------------------- */

static bool rules_differ(const struct access_rules *a, const struct access_rules *b)
{
	if (a == NULL || b == NULL)
		return a != b;
	return memcmp(access_rules_digest(a), access_rules_digest(b), ACCESS_DIGEST_BYTES) != 0;
}

static void replace_rules(struct access *a, struct access_rules *rules)
{
	if (rules_differ(rules, a->rules))
		a->rules_changed = true;
	selection_cache_clear(&a->selections);
	if (a->rules != a->deny_all)
		access_rules_free(a->rules);
	a->rules = rules;
	(void)json_object_clear(a->verdicts);
	a->loaded = rules != a->deny_all;
}

bool access_apply(struct gateway *gw, json_t *document, const char *source, bool committed)
{
	struct access *a = gw->access;
	char error[LOAD_ERROR_MAX] = "";
	char problem[ACCESS_ERROR_MAX];
	struct access_rules *rules = NULL;

	if (document == NULL)
		(void)snprintf(error, sizeof error, "%s", source);
	else if ((!committed && !joined_names_check(document, problem, sizeof problem)) ||
	         (!(committed && json_is_null(document)) &&
	          access_rules_parse(document, &rules, problem) != ST_OK))
		(void)snprintf(error, sizeof error, "%.180s: %s", source, problem);
	a->error_changed = a->error_changed || strcmp(a->error, error) != 0;
	memcpy(a->error, error, sizeof error);
	if (error[0] != '\0' && !committed)
		return false;
	(void)snprintf(a->source, sizeof a->source, "%s", source);
	replace_rules(a, error[0] == '\0' ? rules : a->deny_all);
	return a->loaded;
}

void access_withdraw(struct gateway *gw)
{
	replace_rules(gw->access, gw->access->deny_all);
	gw->access->rules_changed = false; /* no rules were loaded that could be logged */
}

/* This is separate from loading, because the node cannot be notified while the gateway opens. */
static void report_changes(struct gateway *gw)
{
	struct access *a = gw->access;
	char text[FRONTEND_LOG_MAX];

	if (a->error_changed) {
		(void)snprintf(text, sizeof text, "%s until the file is fixed: %s",
		               a->loaded ? "the previous rules stay in force"
		                         : "all access is denied",
		               a->error);
		frontend_set_alarm(gw->frontend, ALARM_RULES_INVALID,
		                   NULL); /* to replace its text */
		frontend_set_alarm(gw->frontend, ALARM_RULES_INVALID,
		                   a->error[0] == '\0' ? NULL : text);
	}
	if (a->rules_changed && a->loaded) {
		frontend_log(gw->frontend, LOG_NOTICE, "Loaded the access rules from %s",
		             a->source);
	}
	a->error_changed = a->rules_changed = false;
}

/* finding is empty if the scan found nothing. Only a complete scan clears the alarm. */
static void report_scan(struct gateway *gw, const char *finding)
{
	struct access *a = gw->access;

	if (finding == NULL)
		return;
	if (finding[0] == '\0' && a->scan.is_incomplete && a->ineffective[0] != '\0')
		finding = "a rule was ineffective, and some tools can no longer be compared with "
		          "the rules";
	if (strncmp(finding, a->ineffective, sizeof a->ineffective - 1) == 0)
		return;
	(void)snprintf(a->ineffective, sizeof a->ineffective, "%s", finding);
	frontend_set_alarm(gw->frontend, ALARM_RULE_INEFFECTIVE, NULL); /* to replace its text */
	if (finding[0] != '\0')
		frontend_set_alarm(gw->frontend, ALARM_RULE_INEFFECTIVE, finding);
}

/* A new version of a server can make a rule ineffective, so this also follows the catalogs. Their
 * status is replaced after each change, at a limited rate. */
static void report_ineffective_rule(struct gateway *gw)
{
	const struct upstream_set *upstreams = gw->config.upstreams;
	json_t *status = upstreams == NULL ? NULL : upstream_set_catalog_status(upstreams);
	struct access *a = gw->access;
	AUTO_BUF finding = buf_with_limit(SIZE_MAX);
	struct catalog_view view;
	const int64_t now_us = frontend_now_us(gw->frontend);

	if (!a->rules_changed && now_us < a->next_step_us)
		return;
	if (a->rules_changed || (!a->is_scanning && status != a->compared_status)) {
		json_decref(a->compared_status);
		a->compared_status = json_incref(status);
		a->scan = (struct tool_scan){0};
		a->is_scanning = true;
	}
	if (!a->is_scanning)
		return;
	/* Tools may have moved. Starting over would let one server keep the scan from ending. */
	if (status != a->compared_status)
		a->scan.is_incomplete = true;
	view = upstream_set_view(upstreams, gw->config.catalog, NULL);
	a->is_scanning = !tool_check_step(&(struct tool_check){.view = &view, .rules = a->rules},
	                                  &a->scan, &finding);
	free(view.sources);
	a->next_step_us = now_us + (int64_t)(a->scan.work / SCAN_WORK_PER_US);
	if (!a->is_scanning)
		report_scan(gw, buf_text(&finding));
}

enum status access_open(struct gateway *gw)
{
	char error[ACCESS_ERROR_MAX];
	enum status st;
	json_auto_t *empty = NULL;

	gw->access = xcalloc(1, sizeof *gw->access);
	gw->access->verdicts = json_object();
	empty = json_pack("{s:[]}", "rules");
	st = access_rules_parse(empty, &gw->access->deny_all, error);
	if (gw->config.rules_file != NULL && gw->config.rules_file[0] != '\0')
		gw->access->rules = gw->access->deny_all;
	return st;
}

void access_free(struct access *access)
{
	if (access == NULL)
		return;
	replace_rules(access, NULL);
	access_rules_free(access->deny_all);
	json_decref(access->verdicts);
	json_decref(access->compared_status);
	free(access);
}

const uint8_t *access_digest(const struct gateway *gw)
{
	static const uint8_t none[ACCESS_DIGEST_BYTES] = {0};

	return gw->access->rules == NULL ? none : access_rules_digest(gw->access->rules);
}

bool access_has_unreported_change(const struct gateway *gw)
{
	return gw->access->rules_changed;
}

bool access_tick(struct gateway *gw)
{
	const bool changed = gw->access->rules_changed;

	report_ineffective_rule(gw);
	report_changes(gw);
	return changed;
}

void access_describe_rules(const struct gateway *gw, char *ret, size_t cap)
{
	const struct access *a = gw->access;
	const uint8_t *digest = a->rules == NULL ? NULL : access_rules_digest(a->rules);

	if (digest == NULL)
		(void)snprintf(ret, cap, "%.200s, no rules", a->source);
	else
		(void)snprintf(ret, cap, "%.200s, digest %02x%02x%02x%02x", a->source, digest[0],
		               digest[1], digest[2], digest[3]);
}

/* --- Decisions ------------------------------------------------------------------------------- */

bool access_has_rules(const struct gateway *gw)
{
	return gw->access->rules != NULL;
}

static const struct access_rules *rules_for(const struct gateway *gw, const struct caller *caller)
{
	return selection_cache_find(&gw->access->selections, gw->access->rules, caller);
}

static const char *find_prefix(const struct gateway *gw, const char *upstream)
{
	const struct provider *p =
	    upstream == NULL || gw->config.upstreams == NULL
	        ? NULL
	        : upstream_set_find(gw->config.upstreams, upstream, strlen(upstream));

	return p == NULL ? NULL : upstream_prefix(p);
}

/* Return a digest of all that a verdict depends on besides the rules, or 0 if there is none. */
static uint64_t digest_question(const struct gateway *gw, const struct caller *caller,
                                const struct access_target *target)
{
	json_auto_t *question = NULL;

	if (target->arguments_digest == 0 || !access_has_rules(gw))
		return 0;
	question = json_pack("[s?, O?, i, s?, s?, s?, I]", caller->principal, caller->encoded,
	                     (int)target->kind, target->upstream, find_prefix(gw, target->upstream),
	                     target->name, (json_int_t)target->arguments_digest);
	return question == NULL ? 0 : gateway_name_digest(gw, question);
}

bool access_allows(const struct gateway *gw, const struct caller *caller,
                   const struct access_target *target)
{
	const uint64_t question = digest_question(gw, caller, target);
	json_t *verdicts = gw->access->verdicts;
	char key[2 * sizeof question + 1];
	bool allowed;

	if (question == 0)
		return access_check(gw, caller, target, NULL);
	(void)snprintf(key, sizeof key, "%" PRIx64, question);
	if (json_object_get(verdicts, key) != NULL)
		return json_is_true(json_object_get(verdicts, key));
	allowed = access_check(gw, caller, target, NULL);
	if (json_object_size(verdicts) == VERDICTS_MAX)
		(void)json_object_clear(verdicts);
	(void)json_object_set_new(verdicts, key, json_boolean(allowed));
	return allowed;
}

bool access_check(const struct gateway *gw, const struct caller *caller,
                  const struct access_target *target, struct buf *ret)
{
	struct access_target prefixed = *target;

	prefixed.prefix = access_has_rules(gw) ? find_prefix(gw, target->upstream) : NULL;
	return access_rules_check(rules_for(gw, caller), caller, &prefixed, ret);
}

bool access_allows_entry(const struct gateway *gw, const struct caller *caller,
                         const struct catalog_source *source, enum catalog_kind kind,
                         const char *name)
{
	struct access_target target = {.kind = kind, .upstream = source->name, .name = name};

	if (source->provider != NULL)
		target.prefix = upstream_prefix(source->provider);
	return access_rules_allow(rules_for(gw, caller), caller, &target);
}

bool access_allows_some(const struct gateway *gw, const struct caller *caller, const char *upstream)
{
	return access_rules_allow_some(rules_for(gw, caller), caller, upstream);
}

uint64_t access_hash_grants(const struct gateway *gw, const struct caller *caller,
                            const char *upstream)
{
	return access_rules_hash_grants(rules_for(gw, caller), caller, upstream);
}

bool access_explain(const struct gateway *gw, const struct caller *caller,
                    const struct access_target *target, struct buf *ret)
{
	const struct access *a = gw->access;

	if (a->error[0] != '\0')
		buf_printf(ret, "  %s, because the rules file cannot be loaded: %s\n",
		           a->loaded ? "the previous rules are in force" : "everything is denied",
		           a->error);
	return (a->rules == NULL || a->loaded) &&
	       access_rules_explain(a->rules, caller, target, ret);
}

json_t *access_list_groups(const struct gateway *gw, const struct user_identity *identity)
{
	return access_rules_list_groups(gw->access->rules, identity);
}

bool access_is_operator(const struct gateway *gw, const struct caller *caller)
{
	return access_rules_is_operator(rules_for(gw, caller), caller);
}

bool access_grants_anything(const struct gateway *gw, const struct caller *caller)
{
	return access_rules_grant_anything(gw->access->rules, caller);
}

const json_t *access_document(const struct gateway *gw)
{
	if (!access_has_rules(gw))
		return json_null();
	return gw->access->loaded ? access_rules_document(gw->access->rules) : NULL;
}
