#include "node/feature/sign_in/monitor.h"

#include <stdatomic.h>
#include <stdio.h>

#include "auth/authorization_server/login.h"
#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "node/feature/sign_in/config.h"
#include "telemetry/audit/allowance.h"
#include "telemetry/metrics/exposition.h"

enum {
	PROBE_TIMEOUT_MS = 15000,
	PROBE_INTERVAL_US = 300000000,
	PROBE_RETRY_US = 5000000,      /* after any failure */
	PROBE_ALARM_US = 20000000,     /* while probes keep failing */
	ALARM_PROBES = 2,              /* consecutive failures that raise the alarm */
	ALARM_RECHECKS = 3,            /* likewise */
	RECHECK_MEMORY_US = 600000000, /* how long the latter count without another */
	LOG_BURST = 10,                /* lines of one kind per LOG_WINDOW_US */
	LOG_WINDOW_US = 60000000,
};

enum counter { COUNT_OK, COUNT_REFUSED, COUNT_UNAVAILABLE, COUNTERS };

static struct {
	struct frontend *frontend;
	struct idp_call probe;
	int64_t probe_due_us; /* INT64_MAX while one is running */
	int64_t probed_us;
	int64_t resume_us;           /* until when the provider has asked the probe to wait */
	struct queue probe_requests; /* struct frontend_request, waiting for a probe */
	unsigned failed_probes;
	unsigned failed_rechecks;
	int64_t recheck_failed_us;
	char alarm[FRONTEND_LOG_MAX];
	struct allowance log_lines;
	_Atomic uint64_t sign_ins[COUNTERS];
	_Atomic uint64_t rechecks[COUNTERS];
} monitor;

const char *idp_describe(const char *reason, const char *error, char ret[FRONTEND_LOG_MAX])
{
	(void)snprintf(ret, FRONTEND_LOG_MAX, "%.300s%s%.900s", reason,
	               error[0] == '\0' ? "" : ": ", error);
	return ret;
}

/* Each kind has its own limit, so that false codes do not hide other errors. */
static void log_failure(const char *what, unsigned kind, const char *problem)
{
	char text[FRONTEND_LOG_MAX];

	if (allowance_take(&monitor.log_lines, allowance_key(what, kind), 1,
	                   frontend_now_us(monitor.frontend)))
		frontend_log_forms(monitor.frontend, LOG_WARNING, idp_describe(what, problem, text),
		                   "a sign-in or a request to the identity provider failed");
}

void idp_monitor_log_callback(const struct oauth_error *error)
{
	log_failure("A browser returned from the identity provider with an error", 0,
	            error->detail);
}

void idp_monitor_log_missing_refresh_token(void)
{
	if (allowance_take(&monitor.log_lines, allowance_key("no refresh token", 0), 1,
	                   frontend_now_us(monitor.frontend)))
		frontend_log(monitor.frontend, LOG_WARNING,
		             "The identity provider issued no refresh token, so a user who is "
		             "deleted there keeps access for up to oidc_login_max_age: allow "
		             "refresh tokens or offline access for the client at the provider, "
		             "and add offline_access to oidc_scopes if it needs that scope");
}

void idp_monitor_count_sign_in(unsigned http_status)
{
	if (http_status == 200)
		monitor.sign_ins[COUNT_OK]++;
	else if (http_status == 503)
		monitor.sign_ins[COUNT_UNAVAILABLE]++;
	else
		monitor.sign_ins[COUNT_REFUSED]++;
}

void idp_monitor_record(const struct idp_call *call, enum sign_in_step outcome)
{
	const struct sign_in_exchange *exchange = &call->exchange;
	const bool is_recheck = call->purpose == IDP_RECHECK;
	const bool is_outage = outcome == OIDC_UNAVAILABLE;
	char text[FRONTEND_LOG_MAX];

	if (outcome != OIDC_VERIFIED)
		log_failure(is_recheck ? "Cannot recheck a login" : "A sign-in failed", outcome,
		            idp_describe(exchange->reason, exchange->error.detail, text));
	if (is_outage != (monitor.failed_probes > 0) && monitor.probe_due_us != INT64_MAX)
		monitor.probe_due_us = monitor.probed_us + PROBE_RETRY_US;
	if (!is_recheck)
		return;
	if (outcome == OIDC_VERIFIED) {
		monitor.rechecks[COUNT_OK]++;
		monitor.failed_rechecks = 0;
	} else if (is_outage) {
		monitor.rechecks[COUNT_UNAVAILABLE]++;
		monitor.failed_rechecks++;
		monitor.recheck_failed_us = frontend_now_us(monitor.frontend);
		(void)idp_describe(exchange->reason, exchange->error.detail, monitor.alarm);
	} else {
		monitor.rechecks[COUNT_REFUSED]++;
	}
}

static int64_t probe_delay_us(void)
{
	if (monitor.failed_probes == 0)
		return PROBE_INTERVAL_US;
	return monitor.failed_probes < ALARM_PROBES ? PROBE_RETRY_US : PROBE_ALARM_US;
}

/* A login that was made with an API key ends with that key, and needs no recheck. */
static bool lacks_refresh_token(const struct table_row *row)
{
	json_auto_t *identity = NULL;
	struct login login;

	if (!login_decode(row->value, &login) || login.provider_token.len > 0)
		return false;
	identity = json_loads(login.identity, 0, NULL);
	return user_identity_decode(identity).key_id == NULL;
}

/* Logins are replicated, so every node gives this warning for as long as it is true. */
static void append_refresh_token_warning(struct buf *out)
{
	const struct table_mirror *logins = auth_logins(gateway_of(monitor.frontend));
	const int64_t now_ms = frontend_agreed_wall_ms(monitor.frontend);
	size_t n_logins = 0;

	for (size_t i = 0; i < logins->n_rows; i++) {
		if (table_row_is_live(&logins->rows[i], now_ms) &&
		    lacks_refresh_token(&logins->rows[i]))
			n_logins++;
	}
	if (n_logins > 0)
		buf_printf(out,
		           "the identity provider issued no refresh token for %zu login%s, so a "
		           "user who is deleted there keeps access for up to oidc_login_max_age",
		           n_logins, n_logins == 1 ? "" : "s");
}

static void on_probed(struct idp_call *call, enum sign_in_step outcome)
{
	const char *problem =
	    outcome == OIDC_VERIFIED
	        ? ""
	        : idp_describe(call->exchange.reason, call->exchange.error.detail, monitor.alarm);
	AUTO_BUF reply = buf_with_limit(SIZE_MAX);

	if (outcome == OIDC_VERIFIED && monitor.failed_probes > 0) /* the outage is over */
		monitor.failed_rechecks = 0;
	monitor.failed_probes = outcome == OIDC_VERIFIED ? 0 : monitor.failed_probes + 1;
	monitor.probed_us = frontend_now_us(monitor.frontend);
	monitor.probe_due_us = monitor.probed_us + probe_delay_us();
	monitor.resume_us = monitor.probed_us + call->wait_ms * 1000;
	if (queue_empty(&monitor.probe_requests))
		return;
	buf_printf(&reply, "%s", problem);
	buf_u8(&reply, 0);
	append_refresh_token_warning(&reply);
	QUEUE_EACH (struct frontend_request, request, &monitor.probe_requests, handler_link)
		frontend_reply(request, ST_OK, &reply);
}

const char *idp_monitor_problem(void)
{
	if (monitor.probed_us == 0)
		return "";
	return monitor.failed_probes > 0 ? monitor.alarm : NULL;
}

void idp_monitor_on_probe_request(struct frontend_request *request)
{
	if (monitor.frontend == NULL || !sign_in_has_provider())
		frontend_reply(request, ST_UNSUPPORTED, NULL);
	else
		queue_push(&monitor.probe_requests, &request->handler_link);
}

void idp_monitor_tick(void)
{
	const int64_t now_us = frontend_now_us(monitor.frontend);
	const bool is_due = now_us >= monitor.probe_due_us && now_us >= monitor.resume_us;

	if (sign_in_has_provider() && monitor.probe_due_us != INT64_MAX &&
	    (!queue_empty(&monitor.probe_requests) || is_due)) {
		idp_call_close(&monitor.probe);
		sign_in_exchange_init_probe(&monitor.probe.exchange, idp_provider());
		if (idp_call_start(&monitor.probe, IDP_PROBE, PROBE_TIMEOUT_MS, on_probed))
			monitor.probe_due_us = INT64_MAX;
	}
	if (now_us - monitor.recheck_failed_us > RECHECK_MEMORY_US)
		monitor.failed_rechecks = 0;
	frontend_set_alarm(monitor.frontend, ALARM_SIGN_IN,
	                   monitor.failed_probes >= ALARM_PROBES ||
	                           monitor.failed_rechecks >= ALARM_RECHECKS
	                       ? monitor.alarm
	                       : NULL);
}

void idp_monitor_open(struct frontend *f)
{
	monitor.frontend = f;
	queue_init(&monitor.probe_requests);
	monitor.log_lines.capacity = LOG_BURST;
	monitor.log_lines.refill_us = LOG_WINDOW_US;
}

void idp_monitor_close(void)
{
	idp_call_close(&monitor.probe);
	monitor.probe_due_us = INT64_MAX;
}

static void write_results(struct exposition *x, _Atomic uint64_t counts[COUNTERS])
{
	static const char *const names[] = {"ok", "refused", "unavailable"};

	for (size_t i = 0; i < COUNTERS; i++)
		exposition_write_value(x, "outcome", names[i], (double)counts[i]);
}

static void write_sign_ins(struct exposition *x)
{
	write_results(x, monitor.sign_ins);
}

static void write_rechecks(struct exposition *x)
{
	write_results(x, monitor.rechecks);
}

/* clang-format off */
const struct metric sign_in_metrics[] = {
	FEATURE_METRIC(COUNTER, "erlmcp_sign_ins_total", "", "outcome",
		"Sign-ins in a browser: ok, refused or unavailable. Anonymous requests can cause failures.",
		write_sign_ins),
	FEATURE_METRIC(COUNTER, "erlmcp_login_rechecks_total", "", "outcome",
		"Refreshes of MCP clients' logins, by the identity provider's answer: ok, refused or unavailable.",
		write_rechecks),
	{0},
};
/* clang-format on */
