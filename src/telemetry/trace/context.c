#include "telemetry/trace/context.h"

#include <string.h>

bool traceparent_parse(const char *text, size_t len, char ret[TRACEPARENT_SIZE])
{
	static const char zeros[] = "00-00000000000000000000000000000000-0000000000000000-00";
	enum { LEN = sizeof zeros - 1, TRACE_ID = 3, PARENT_ID = 36 };

	if (len < LEN || memcmp(text, "ff", 2) == 0 ||
	    (len > LEN && (memcmp(text, "00", 2) == 0 || text[LEN] != '-')))
		return false;
	for (size_t i = 0; i < LEN; i++) {
		const char c = text[i];
		const bool hex = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
		const bool is_expected = zeros[i] == '-' ? c == '-' : hex;

		if (!is_expected)
			return false;
	}
	if (memcmp(text + TRACE_ID, zeros + TRACE_ID, 32) == 0 ||
	    memcmp(text + PARENT_ID, zeros + PARENT_ID, 16) == 0)
		return false;
	memcpy(ret, text, LEN);
	ret[0] = ret[1] = '0';
	ret[LEN] = '\0';
	return true;
}

bool tracestate_is_valid(const char *text, size_t len)
{
	if (len == 0 || len > TRACESTATE_MAX)
		return false;
	for (size_t i = 0; i < len; i++) {
		if ((text[i] < ' ' || text[i] > '~') && text[i] != '\t')
			return false;
	}
	return true;
}
