#include "replication/replica/report.h"

#include "lib/base/cursor.h"

enum { REPORT_VERSION = 1, REPORT_INT_FIELDS = 11 };

/* Fill ret with pointers to the integer fields in wire order, for both encoding and decoding. */
static void list_int_fields(struct member_report *r, uint64_t *ret[REPORT_INT_FIELDS])
{
	uint64_t *const all[REPORT_INT_FIELDS] = {&r->uptime_ms, &r->state_ms,      &r->sessions,
	                                          &r->clients,   &r->disk_free,     &r->disk_size,
	                                          &r->paused_ms, &r->paused_ago_ms, &r->stopping,
	                                          &r->draining,  &r->n_alarms};

	memcpy(ret, all, sizeof all);
}

void report_encode(const struct member_report *r, struct buf *b)
{
	struct member_report copy = *r;
	uint64_t *fields[REPORT_INT_FIELDS];

	list_int_fields(&copy, fields);
	buf_u8(b, REPORT_VERSION);
	buf_text16(b, r->software);
	for (size_t i = 0; i < REPORT_INT_FIELDS; i++)
		buf_u64(b, *fields[i]);
	for (size_t i = 0; i < report_alarm_count(r); i++) {
		buf_text16(b, r->alarms[i].name);
		buf_text16(b, r->alarms[i].text);
		buf_u64(b, r->alarms[i].age_ms);
	}
	if (r->awaits_upstreams || r->n_settings > 0)
		buf_u8(b, r->awaits_upstreams);
	if (r->n_settings == 0)
		return;
	buf_u32(b, r->working);
	buf_u8(b, r->n_settings);
	for (size_t i = 0; i < r->n_settings; i++)
		buf_u32(b, r->settings[i]);
}

static enum status decode_alarm(struct cursor *c, struct report_alarm *ret)
{
	if (cursor_text16(c, ret->name, sizeof ret->name) != ST_OK ||
	    cursor_text16(c, ret->text, sizeof ret->text) != ST_OK ||
	    cursor_u64(c, &ret->age_ms) != ST_OK)
		return ST_MALFORMED;
	return ST_OK;
}

/* A report may end before or after the flag, but not within the fields that follow it. */
static enum status decode_optional_fields(struct cursor *c, struct member_report *r)
{
	uint32_t working;
	uint8_t flag;

	if (c->left == 0)
		return ST_OK;
	if (cursor_u8(c, &flag) != ST_OK || flag > 1)
		return ST_MALFORMED;
	r->awaits_upstreams = flag == 1;
	if (c->left == 0)
		return ST_OK;
	if (cursor_u32(c, &working) != ST_OK || cursor_u8(c, &r->n_settings) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; i < r->n_settings; i++) {
		if (cursor_u32(c, &r->settings[i]) != ST_OK)
			return ST_MALFORMED;
	}
	r->working = r->n_settings > 0 ? working : 0;
	return ST_OK;
}

static enum status decode_body(struct cursor *c, struct member_report *r)
{
	uint64_t *fields[REPORT_INT_FIELDS];

	list_int_fields(r, fields);
	if (cursor_text16(c, r->software, sizeof r->software) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; i < REPORT_INT_FIELDS; i++) {
		if (cursor_u64(c, fields[i]) != ST_OK)
			return ST_MALFORMED;
	}
	for (size_t i = 0; i < report_alarm_count(r); i++) {
		if (decode_alarm(c, &r->alarms[i]) != ST_OK)
			return ST_MALFORMED;
	}
	return decode_optional_fields(c, r);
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
	if (decode_body(&c, &r) != ST_OK)
		return ST_MALFORMED;
	*ret = r;
	return ST_OK;
}
