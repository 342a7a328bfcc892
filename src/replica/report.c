#include "replica/report.h"

#include "base/cursor.h"

enum { REPORT_VERSION = 1, REPORT_WORDS = 10 };

/* Fill ret with pointers to the integer fields in wire order, for both encoding and decoding. */
static void numbers(struct member_report *r, uint64_t *ret[REPORT_WORDS])
{
	uint64_t *const all[REPORT_WORDS] = {
	    &r->uptime_ms, &r->state_ms,  &r->sessions,   &r->clients,  &r->disk_free,
	    &r->disk_size, &r->paused_ms, &r->paused_ago, &r->stopping, &r->n_alarms};

	memcpy(ret, all, sizeof all);
}

void report_encode(const struct member_report *r, struct buf *b)
{
	struct member_report copy = *r;
	uint64_t *word[REPORT_WORDS];

	numbers(&copy, word);
	buf_u8(b, REPORT_VERSION);
	buf_text16(b, r->software);
	for (size_t i = 0; i < REPORT_WORDS; i++)
		buf_u64(b, *word[i]);
	for (size_t i = 0; i < report_alarms(r); i++) {
		buf_text16(b, r->alarms[i].word);
		buf_text16(b, r->alarms[i].text);
		buf_u64(b, r->alarms[i].age_ms);
	}
}

static enum status take_alarm(struct cursor *c, struct report_alarm *ret)
{
	if (cursor_text16(c, ret->word, sizeof ret->word) != ST_OK ||
	    cursor_text16(c, ret->text, sizeof ret->text) != ST_OK ||
	    cursor_u64(c, &ret->age_ms) != ST_OK)
		return ST_MALFORMED;
	return ST_OK;
}

static enum status take(struct cursor *c, struct member_report *r)
{
	uint64_t *word[REPORT_WORDS];

	numbers(r, word);
	if (cursor_text16(c, r->software, sizeof r->software) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; i < REPORT_WORDS; i++) {
		if (cursor_u64(c, word[i]) != ST_OK)
			return ST_MALFORMED;
	}
	for (size_t i = 0; i < report_alarms(r); i++) {
		if (take_alarm(c, &r->alarms[i]) != ST_OK)
			return ST_MALFORMED;
	}
	return ST_OK;
}

enum status report_decode(const uint8_t *bytes, size_t len, struct member_report *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct member_report r = {0};
	uint8_t version;

	if (cursor_u8(&c, &version) != ST_OK)
		return ST_MALFORMED;
	if (version != REPORT_VERSION)
		return ST_UNSUPPORTED;
	if (take(&c, &r) != ST_OK)
		return ST_MALFORMED;
	*ret = r;
	return ST_OK;
}
