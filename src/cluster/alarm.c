#include "cluster/alarm.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

static const struct {
	const char *word;
	const char *subject;
} kinds[ALARMS] = {
#define ALARM_TEXTS(name, word, subject) {word, subject},
    ALARM_MAP(ALARM_TEXTS)
#undef ALARM_TEXTS
};

const char *alarm_word(enum alarm alarm)
{
	assert(alarm < ALARMS);
	return kinds[alarm].word;
}

const char *alarm_subject(enum alarm alarm)
{
	assert(alarm < ALARMS);
	return kinds[alarm].subject;
}

static void emit(struct cluster *c, const struct member *m, enum alarm alarm, bool up,
                 const char *text)
{
	struct cluster_action *action = outbox_add(&c->out, CLUSTER_ALARM);

	action->alarm = alarm;
	action->up = up;
	action->peer =
	    outbox_text(&c->out, m->name); /* copied because a non-member may be dropped in this step */
	action->text = outbox_text(&c->out, text);
}

void alarm_raise(struct cluster *c, struct member *m, enum alarm alarm, const char *fmt, ...)
{
	char text[ALARM_TEXT_MAX];
	va_list args;
	int len;

	assert(alarm < ALARMS);
	if (m->alarms & 1U << alarm)
		return;
	m->alarms |= 1U << alarm;
	len = snprintf(text, sizeof text, "%s: ", alarm_subject(alarm));
	va_start(args, fmt);
	(void)vsnprintf(text + len, sizeof text - (size_t)len, fmt, args);
	va_end(args);
	emit(c, m, alarm, true, text);
}

void alarm_clear(struct cluster *c, struct member *m, enum alarm alarm)
{
	if ((m->alarms & 1U << alarm) == 0)
		return;
	m->alarms &= ~(1U << alarm);
	emit(c, m, alarm, false, alarm_subject(alarm));
}

void alarm_clear_all(struct cluster *c, struct member *m)
{
	for (unsigned alarm = 0; alarm < ALARMS; alarm++)
		alarm_clear(c, m, alarm);
}
