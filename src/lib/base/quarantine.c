/* Do not extend this file; see "Frozen mechanisms" in CONTRIBUTING.md. */
#include "lib/base/quarantine.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"

#define REFUSAL(source)                                                                      \
	source " is in quarantine for up to 10 minutes, because a node crashed twice while " \
	       "handling its input"

/* --- The history ----------------------------------------------------------------------------- */

static bool is_valid_time(int64_t ms)
{
	return ms > -(INT64_C(1) << 53) && ms < INT64_C(1) << 53;
}

static bool may_be_refused(const struct suspect *suspect)
{
	return !suspect->is_trial && (suspect->user[0] != '\0' || suspect->upstream[0] != '\0');
}

static bool decode_crash(struct bytes_view line, const struct quarantine_clock *now,
                         struct attributed_crash *ret)
{
	json_auto_t *json = json_parse(line);
	const char *boot_id = json_opt_str(json, "boot_id");

	ret->boot_ms = json_get_int(json, "boot_ms");
	ret->wall_ms = json_get_int(json, "wall_ms");
	if (boot_id == NULL || !is_valid_time(ret->boot_ms) || !is_valid_time(ret->wall_ms))
		return false;
	if (boot_id[0] == '\0' || strcmp(boot_id, now->boot_id) != 0)
		ret->boot_ms = now->boot_ms - (now->wall_ms - ret->wall_ms);
	suspect_init(&ret->suspect,
	             (struct input_source){.user = json_opt_str(json, "user"),
	                                   .upstream = json_opt_str(json, "upstream"),
	                                   .address = json_opt_str(json, "address"),
	                                   .is_trial = json_get_bool(json, "trial")});
	/* A crash that seems to lie in the future would prolong its quarantine. */
	ret->counts = may_be_refused(&ret->suspect) && ret->boot_ms <= now->boot_ms;
	return true;
}

static bool is_source(const struct suspect *suspect, const char *user, const char *upstream)
{
	return strcmp(suspect->user, user) == 0 && strcmp(suspect->upstream, upstream) == 0;
}

static void add_crash(struct quarantine *quarantine, struct attributed_crash *crash)
{
	for (size_t i = 0; crash->counts && i < quarantine->n_crashes; i++) {
		struct attributed_crash *earlier = &quarantine->crashes[i];

		if (!earlier->counts ||
		    llabs(crash->boot_ms - earlier->boot_ms) > QUARANTINE_WINDOW_MS)
			continue;
		if (is_source(&earlier->suspect, crash->suspect.user, crash->suspect.upstream)) {
			earlier->refuses = false;
			crash->refuses = true;
		}
	}
	if (quarantine->n_crashes == QUARANTINE_CRASHES_MAX) {
		quarantine->n_crashes--;
		memmove(quarantine->crashes, quarantine->crashes + 1,
		        quarantine->n_crashes * sizeof *crash);
	}
	quarantine->crashes[quarantine->n_crashes++] = *crash;
}

void quarantine_load(struct quarantine *quarantine, struct bytes_view history,
                     const struct quarantine_clock *now)
{
	for (size_t start = 0; start < history.len;) {
		const uint8_t *line = history.at + start;
		const uint8_t *end = memchr(line, '\n', history.len - start);
		const size_t len = end == NULL ? history.len - start : (size_t)(end - line);
		struct attributed_crash crash = {.counts = false};

		if (decode_crash((struct bytes_view){line, len}, now, &crash))
			add_crash(quarantine, &crash);
		start += len + 1;
	}
	quarantine_expire(quarantine, now->boot_ms);
}

void quarantine_save(const struct quarantine *quarantine, const struct quarantine_clock *now,
                     struct buf *ret)
{
	for (size_t i = 0; i < quarantine->n_crashes; i++) {
		const struct attributed_crash *crash = &quarantine->crashes[i];
		const int64_t age_ms = now->boot_ms - crash->boot_ms;

		if (!crash->counts || age_ms > QUARANTINE_WINDOW_MS + QUARANTINE_DURATION_MS)
			continue;
		json_write_line(ret, json_pack("{s:s, s:I, s:I, s:o, s:o}", "boot_id", now->boot_id,
		                               "boot_ms", (json_int_t)crash->boot_ms, "wall_ms",
		                               (json_int_t)crash->wall_ms, "user",
		                               json_text(crash->suspect.user), "upstream",
		                               json_text(crash->suspect.upstream)));
	}
}

/* --- Refusals -------------------------------------------------------------------------------- */

void quarantine_expire(struct quarantine *quarantine, int64_t boot_ms)
{
	for (size_t i = 0; i < quarantine->n_crashes; i++) {
		if (boot_ms - quarantine->crashes[i].boot_ms >= QUARANTINE_DURATION_MS)
			quarantine->crashes[i].refuses = false;
	}
}

bool quarantine_lift(struct quarantine *quarantine, const char *name)
{
	bool has_ended = false;

	for (size_t i = 0; name[0] != '\0' && i < quarantine->n_crashes; i++) {
		struct attributed_crash *crash = &quarantine->crashes[i];

		if (strcmp(crash->suspect.user, name) != 0 &&
		    strcmp(crash->suspect.upstream, name) != 0)
			continue;
		has_ended = has_ended || crash->refuses;
		crash->refuses = false;
		crash->counts = false;
	}
	return has_ended;
}

static bool is_refused(const struct quarantine *quarantine, const char *user, const char *upstream)
{
	for (size_t i = 0; i < quarantine->n_crashes; i++) {
		const struct attributed_crash *crash = &quarantine->crashes[i];

		if (crash->refuses && is_source(&crash->suspect, user, upstream))
			return true;
	}
	return false;
}

const char *quarantine_check_user(const struct quarantine *quarantine, const char *user)
{
	if (quarantine == NULL || user == NULL || !is_refused(quarantine, user, ""))
		return NULL;
	return REFUSAL("this user's account");
}

bool quarantine_suspects_user(const struct quarantine *quarantine, const char *user)
{
	if (quarantine == NULL || user == NULL)
		return false;
	for (size_t i = 0; i < quarantine->n_crashes; i++) {
		const struct attributed_crash *crash = &quarantine->crashes[i];

		if (crash->counts && is_source(&crash->suspect, user, ""))
			return true;
	}
	return false;
}

const char *quarantine_check_upstream(const struct quarantine *quarantine, const char *upstream,
                                      const char *user)
{
	if (quarantine == NULL || upstream == NULL)
		return NULL;
	if (quarantine->upstreams_disabled)
		return "an operator has started this node without upstreams (upstreams_disabled)";
	if (is_refused(quarantine, "", upstream))
		return REFUSAL("the upstream");
	if (user != NULL && is_refused(quarantine, user, upstream))
		return REFUSAL("this user's instance of the upstream");
	return NULL;
}

/* --- Alarms ---------------------------------------------------------------------------------- */

static void describe_suspect(const struct suspect *suspect, struct buf *ret)
{
	if (suspect->user[0] != '\0' && suspect->upstream[0] != '\0')
		buf_printf(ret, "the instance of upstream %s for user %s", suspect->upstream,
		           suspect->user);
	else if (suspect->user[0] != '\0')
		buf_printf(ret, "user %s", suspect->user);
	else if (suspect->upstream[0] != '\0')
		buf_printf(ret, "upstream %s", suspect->upstream);
	else
		buf_printf(ret, "address %s", suspect->address);
}

static const char *remedy_for(const struct suspect *suspect)
{
	if (suspect->is_trial)
		return "do not apply its new entry";
	if (suspect->user[0] != '\0')
		return "run `erlmcp-admin user block NAME`";
	if (suspect->upstream[0] != '\0')
		return "remove it with `erlmcp-admin apply`";
	return "block the client at the load balancer";
}

void quarantine_describe(const struct quarantine *quarantine, int64_t boot_ms, struct buf *ret)
{
	const char *separator = "";

	for (size_t i = 0; i < quarantine->n_crashes; i++) {
		const struct attributed_crash *crash = &quarantine->crashes[i];
		const int64_t left_ms = crash->boot_ms + QUARANTINE_DURATION_MS - boot_ms;

		if (!crash->refuses)
			continue;
		buf_printf(ret, "%s", separator);
		describe_suspect(&crash->suspect, ret);
		buf_printf(ret, " (%" PRId64 " min left)", (left_ms + 59999) / 60000);
		separator = ", ";
	}
}

void quarantine_describe_crash(const struct quarantine *quarantine, int64_t wall_ms,
                               struct buf *ret)
{
	for (size_t i = quarantine->n_crashes; i-- > 0;) {
		const struct attributed_crash *crash = &quarantine->crashes[i];

		if (crash->wall_ms != wall_ms)
			continue;
		buf_printf(ret, "Suspect: ");
		describe_suspect(&crash->suspect, ret);
		buf_printf(ret, "; if it recurs, %s. ", remedy_for(&crash->suspect));
		return;
	}
}
