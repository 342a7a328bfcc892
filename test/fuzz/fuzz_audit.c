/* Whatever a client sends, its audit record is one bounded line of valid JSON. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/address_range.h"
#include "lib/base/calendar.h"
#include "lib/base/json_scan.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/redact.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_line(const char *text, struct bytes_view arguments)
{
	struct json_scanner scanner;
	struct bytes_view value;
	struct buf line;

	buf_init(&line, 16 << 10);
	call_record_begin_json(&line, &(struct call_record){.user = text, .tool = text});
	buf_printf(&line, ",\"arguments\":");
	redact_arguments(&line, arguments, NULL, NULL);
	buf_u8(&line, '}');
	assert(buf_status(&line) == ST_OK);
	for (size_t i = 0; i < line.len; i++)
		assert(line.base[i] >= ' ' && line.base[i] < 0x80);
	scanner = json_scanner_of(buf_view(&line));
	assert(json_scan_value(&scanner, &value) && json_scan_finish(&scanner));
	buf_close(&line);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = strndup(size == 0 ? "" : (const char *)data, size);
	char client[ADDRESS_TEXT_MAX] = "10.0.0.1";
	struct address_ranges ranges;
	union address address;
	int64_t ms;

	assert(text != NULL);
	check_line(text, (struct bytes_view){data, size});
	(void)timestamp_parse(text, &ms);
	(void)address_ranges_parse(text, &ranges);
	assert(address_ranges_parse("10.0.0.0/8,fd00::/8", &ranges));
	(void)address_follow_forwarded(&ranges, text, strlen(text), client);
	assert(address_parse(client, 0, &address));
	free(text);
	return 0;
}
