#include "replication/cluster/alarm.h"

#include <assert.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const struct {
	const char *word;
	const char *subject;
} alarm_kinds[ALARM_COUNT] = {
#define ALARM_TEXTS(name, word, subject) {word, subject},
    ALARM_MAP(ALARM_TEXTS)
#undef ALARM_TEXTS
};

const char *alarm_label(enum alarm alarm)
{
	assert(alarm < ALARM_COUNT);
	return alarm_kinds[alarm].word;
}

const char *alarm_title(enum alarm alarm)
{
	assert(alarm < ALARM_COUNT);
	return alarm_kinds[alarm].subject;
}

/* A test compares these sections with the links of the alerts in deploy/prometheus. */
static const char *const runbooks[ALARM_COUNT] = {
    [ALARM_PARTITION] = "RB-010, Step 2: Identify Partition Type",
    [ALARM_DISK_HANGS] = "RB-009, A disk hangs",
    [ALARM_NOT_STORING] = "RB-009, A member cannot write its log",
    [ALARM_SLOW_DISK] = "RB-009, Transferring leadership",
    [ALARM_DIVERGENCE] = "RB-009, Resyncing a member",
    [ALARM_MEMORY] = "RB-009, Resyncing a member",
    [ALARM_DISKS] = "RB-007, Recovering from quorum loss",
    [ALARM_RECOVERING] = "RB-007, Recovering from quorum loss",
    [ALARM_RESTORED] = "RB-007, Restored, and closed to clients",
    [ALARM_DETECTORS] = "RB-010, Step 1: Check Network Connectivity",
    [ALARM_HTTP_FULL] = "RB-001, Connection limit",
    [ALARM_QUEUING] = "RB-001, Overload",
    [ALARM_STATE_FULL] = "RB-001, Rejected writes",
    [ALARM_COOKIE] = "RB-001, Rejected nodes",
    [ALARM_WEAK_COOKIE] = "RB-001, Weak cookie",
    [ALARM_NAME] = "RB-001, Rejected nodes",
    [ALARM_UPSTREAM] = "RB-011, Crash at startup",
    [ALARM_UPSTREAM_FAILING] = "RB-011, Running but failing",
    [ALARM_UPSTREAMS_INVALID] = "RB-011, Invalid configuration",
    [ALARM_EDIT_NOT_APPLIED] = "RB-011, Invalid configuration",
    [ALARM_UPSTREAMS_DIFFER] = "RB-011, Invalid configuration",
    [ALARM_POLICY_HOOK] = "RB-011, Failing policy hook",
    [ALARM_PIN_MISMATCH] = "RB-011, Changed definitions",
    [ALARM_RULE_INEFFECTIVE] = "RB-011, Ineffective rules",
    [ALARM_TWO_VOTERS] = "RB-009, Replacing a failed member",
    [ALARM_DISK_FULL] = "RB-001, Rejected writes",
    [ALARM_UPSTREAM_MISSING] = "RB-011, Crash at startup",
    [ALARM_ACCESS_DENIED] = "RB-007, All access is denied",
    [ALARM_SIGN_IN] = "RB-001, Sign-in failures",
    [ALARM_FILE_HANGS] = "RB-001, A file hangs",
    [ALARM_KERNEL_LIMIT] = "RB-001, Kernel limits",
    [ALARM_CRASHED] = "RB-001, Crashes",
    [ALARM_QUARANTINE] = "RB-001, Quarantine",
    [ALARM_UPSTREAMS_DISABLED] = "RB-001, Starting without upstreams",
    [ALARM_LOG_CONFLICT] = "RB-009, Conflicting logs",
};

const char *alarm_runbook(const char *label)
{
	for (size_t i = 0; label != NULL && i < ALARM_COUNT; i++) {
		if (runbooks[i] != NULL && strcmp(alarm_kinds[i].word, label) == 0)
			return runbooks[i];
	}
	return "RB-001, The first five minutes";
}

static void emit_alarm(struct cluster *c, const struct member *m, enum alarm alarm, bool raised,
                       const char *text)
{
	struct cluster_action *action = outbox_add(&c->out, CLUSTER_ALARM);

	action->alarm = alarm;
	action->up = raised;
	action->peer = outbox_strdup(
	    &c->out, m->name); /* copied because a non-member may be dropped in this step */
	action->text = outbox_strdup(&c->out, text);
}

void alarm_raise(struct cluster *c, struct member *m, enum alarm alarm, const char *fmt, ...)
{
	char text[ALARM_TEXT_MAX];
	va_list args;
	int len;

	assert(alarm < sizeof m->alarms * CHAR_BIT);
	if (m->alarms & 1U << alarm)
		return;
	m->alarms |= 1U << alarm;
	len = snprintf(text, sizeof text, "%s: ", alarm_title(alarm));
	va_start(args, fmt);
	(void)vsnprintf(text + len, sizeof text - (size_t)len, fmt, args);
	va_end(args);
	emit_alarm(c, m, alarm, true, text);
}

void alarm_clear(struct cluster *c, struct member *m, enum alarm alarm)
{
	if ((m->alarms & 1U << alarm) == 0)
		return;
	m->alarms &= ~(1U << alarm);
	emit_alarm(c, m, alarm, false, alarm_title(alarm));
}

void alarm_clear_all(struct cluster *c, struct member *m)
{
	/* Alarms that other modules raise need not fit in the mask. */
	for (unsigned alarm = 0; alarm < sizeof m->alarms * CHAR_BIT; alarm++)
		alarm_clear(c, m, alarm);
}
