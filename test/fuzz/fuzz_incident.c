/* Fuzz the incident timeline. The input holds the flight recorder files of up to three nodes,
 * separated by 0xff bytes. Ordering must keep every event exactly once. The result is rendered as
 * text and JSON. */
#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "cmd/admin/timeline/incident.h"

enum { PAGE_MAX = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void render_all_formats(const struct incident *s)
{
	struct buf b;

	buf_init(&b, PAGE_MAX);
	incident_format_text(s, true, &b);
	buf_reset(&b);
	incident_format_json(s, &b);
	buf_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const names[] = {"a", "b", "c"};
	struct incident s;
	size_t n_loaded;

	incident_init(&s);
	for (size_t i = 0; i < 3 && size > 0; i++) {
		const uint8_t *end = memchr(data, 255, size);
		const size_t len = end == NULL ? size : (size_t)(end - data);
		struct buf b;

		buf_init(&b, PAGE_MAX);
		buf_bytes(&b, data, len);
		(void)incident_add_events(&s, &b, names[i], INCIDENT_FILE);
		buf_close(&b);
		data += end == NULL ? len : len + 1;
		size -= end == NULL ? len : len + 1;
	}
	n_loaded = s.n_events;
	if (incident_sort(&s) == ST_OK)
		render_all_formats(&s);
	assert(s.n_events == n_loaded);
	for (size_t i = 0; i < s.n_events; i++)
		assert(s.events[i].record != NULL);
	incident_close(&s);
	return 0;
}
