#include "gateway/placement/notice.h"

#include "gateway/core/append.h"
#include "gateway/core/state.h"

enum { NOTICES_RETAINED = 64 }; /* per session */

void notice_prepare_append(struct append *a, struct gateway *gw, const struct session_id *session,
                           const struct notice *notice)
{
	a->gateway = gw;
	a->target.session = *session;
	a->target.stream = MCP_STREAM_PLACEMENT;
	a->keep = NOTICES_RETAINED;
	a->lifetime = (struct lifetime){LIFETIME_EVENT, JOURNAL_RETENTION_MS};
	buf_init(&a->event, SIZE_MAX);
	buf_u8(&a->event, (uint8_t)notice->type);
	if (notice->type == NOTICE_ROOTS)
		return;
	buf_u64(&a->event, notice->number);
	buf_u8(&a->event, (uint8_t)notice->upstream.len);
	buf_bytes(&a->event, notice->upstream.at, notice->upstream.len);
	buf_bytes(&a->event, notice->list.at, notice->list.len);
}

bool notice_decode(struct bytes_view event, struct notice *ret)
{
	struct cursor c = cursor_of(event.at, event.len);
	uint8_t type;
	uint8_t len;

	if (cursor_u8(&c, &type) != ST_OK)
		return false;
	*ret = (struct notice){.type = (enum notice_type)type};
	if (type == NOTICE_ROOTS)
		return true;
	if (cursor_u64(&c, &ret->number) != ST_OK || cursor_u8(&c, &len) != ST_OK ||
	    cursor_bytes(&c, len, &ret->upstream.at) != ST_OK)
		return false;
	ret->upstream.len = len;
	ret->list = (struct bytes_view){c.at, c.left};
	return true;
}
