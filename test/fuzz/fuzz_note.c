/* Fuzz the notes in tool results. The input is a tool's definition, a newline and a result. */
#include <assert.h>

#include "mcp/note.h"
#include "mcp/payload.h"

#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_result(json_t *result, enum note_room room)
{
	json_auto_t *noted = note_add(result, "a note", room);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	json_auto_t *parsed = NULL;

	payload_write(&text, noted);
	assert(buf_status(&text) == ST_OK);
	parsed = payload_new(buf_view(&text));
	assert(payload_is_object(parsed));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes_view input = {data, size};
	json_auto_t *opaque = payload_new(next_line(&input));
	json_auto_t *tool = payload_expand(opaque, PAYLOAD_DEPTH_MAX);
	json_auto_t *result = payload_new(input);
	const enum note_room room = note_find_room(tool);

	note_declare(tool);
	assert(note_find_room(tool) == room);
	if (note_fits_result(result))
		check_result(result, room);
	return 0;
}
