/* The log lines, metrics and alarm of sign-in. HTTP thread only, except where noted.
 *
 * Anyone can make a sign-in fail, so the alarm rests on the node's own probes and on rechecks. A
 * failed sign-in only brings the next probe forward. */
#ifndef NODE_FEATURE_SIGN_IN_MONITOR_H
#define NODE_FEATURE_SIGN_IN_MONITOR_H

#include "node/feature/sign_in/provider.h"
#include "telemetry/metrics/metrics_table.h"

/* The metrics, which the node's loop reads. */
extern const struct metric sign_in_metrics[];

/* Start monitoring. */
void idp_monitor_open(struct frontend *f);
/* Start a probe if one is due, and update the alarm. */
void idp_monitor_tick(void);
/* Cancel the probe in progress. */
void idp_monitor_close(void);

/* Return why the latest probe failed, "" until the first has ended, or NULL if it succeeded. */
const char *idp_monitor_problem(void);

/* Handle TO_FRONTEND_PROBE_SIGN_IN, which has no payload. Starts a probe unless one is running. The
 * reply is the problem that it found, a NUL, and a warning about logins without a refresh token.
 * Either text may be empty. Fails with ST_UNSUPPORTED without an identity provider. */
void idp_monitor_on_probe_request(struct frontend_request *request);

/* Count the outcome of a call, and log a failure. */
void idp_monitor_record(const struct idp_call *call, enum sign_in_step outcome);
/* Log the error in an authorization response. */
void idp_monitor_log_callback(const struct oauth_error *error);
/* Log that the provider has issued no refresh token for the login of an MCP client. */
void idp_monitor_log_missing_refresh_token(void);
/* Count a sign-in by its HTTP status, which is 200 for a success. */
void idp_monitor_count_sign_in(unsigned http_status);

/* Join a reason and the provider's error, which may be empty, in ret. Returns ret. */
const char *idp_describe(const char *reason, const char *error, char ret[FRONTEND_LOG_MAX]);

#endif
