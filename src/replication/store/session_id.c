#include "lib/base/text.h"
#include "replication/store/store.h"

static const char digits[] = "0123456789abcdef";

void session_id_format(const struct session_id *id, char ret[SESSION_ID_STR_SIZE])
{
	size_t i;

	for (i = 0; i < SESSION_ID_BYTES; i++) {
		ret[2 * i] = digits[id->bytes[i] >> 4];
		ret[2 * i + 1] = digits[id->bytes[i] & 15];
	}
	ret[SESSION_ID_STR_SIZE - 1] = '\0';
}

/* Uppercase is accepted because users paste IDs from other tools. */
enum status session_id_parse(const char *text, size_t len, struct session_id *ret)
{
	struct session_id id;
	size_t i;

	if (len != SESSION_ID_STR_SIZE - 1)
		return ST_INVALID;
	for (i = 0; i < SESSION_ID_BYTES; i++) {
		int high = hex_digit_value(text[2 * i]);
		int low = hex_digit_value(text[2 * i + 1]);

		if (high < 0 || low < 0)
			return ST_INVALID;
		id.bytes[i] = (uint8_t)(high << 4 | low);
	}
	*ret = id;
	return ST_OK;
}
