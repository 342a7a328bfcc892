#include "replication/cluster/alarm.h"

#include <assert.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>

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
