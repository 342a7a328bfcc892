/* Notes from the gateway to the model, which travel in tool results. No I/O.
 *
 * Claude Code and Codex give the model a result's structuredContent instead of its text blocks, so
 * a note goes into both. Clients validate structuredContent against the outputSchema that they have
 * listed (MCP, tools, "Output Schema"), which must therefore allow the note.
 *
 * If a schema has no room, the first call after a restart is refused before it runs, because all
 * clients show errors. Refusing every such call would fail calls in each rolling restart, and Codex
 * drops embedded resources as it does text blocks. */
#ifndef MCP_NOTE_H
#define MCP_NOTE_H

#include "lib/base/json.h"

/* The member of structuredContent that holds a note, as a string. */
#define NOTE_MEMBER "erlmcpNote"

/* A member that earlier releases have added to the stored capabilities of their sessions.
 * Upstreams do not receive it. */
#define NOTE_CAPABILITY "erlmcp/notes"

/* Whether an outputSchema allows NOTE_MEMBER, from best to worst. */
enum note_room {
	NOTE_ROOM_OPEN,     /* as the upstream wrote it, or there is no schema */
	NOTE_ROOM_DECLARED, /* only after note_declare() */
	NOTE_ROOM_NONE,     /* it does not, or is too complex to tell */
};

/* Return the room in a tool's definition, which is the same before and after note_declare(). */
enum note_room note_find_room(const json_t *tool);

/* Add NOTE_MEMBER to a tool's outputSchema, in place, if its room is NOTE_ROOM_DECLARED. */
void note_declare(json_t *tool);

/* Return whether a tool's outputSchema allows NOTE_MEMBER as it is, declared or not. */
bool note_is_allowed(const json_t *tool);

/* Return whether an opaque result has content or structuredContent, and can thus take a note. */
bool note_fits_result(const json_t *result);

/* Return whether clients may shorten an opaque result. They cut off its end, or save all of it to a
 * file that the model need not read. */
bool note_may_be_cut_off(const json_t *result);

/* Return whether note_add() would turn an opaque result into an error. */
bool note_needs_error(const json_t *result, enum note_room room);

/* Return a new copy of an opaque result that has the note as its last text block, or as its first
 * if note_may_be_cut_off(). Returns NULL if the note or the result is not UTF-8, or if the content
 * is too large to decode. If the result has structuredContent, some models do not see this note. */
json_t *note_add_text(json_t *result, const char *note);

/* Like note_add_text(), but so that every model sees the note. room is that of the tool as the
 * client has listed it. If structuredContent cannot take the note, it becomes text and the result
 * becomes an error, which is the only kind that clients accept without it. */
json_t *note_add(json_t *result, const char *note, enum note_room room);

/* Return a new copy of a JSON-RPC error object whose message begins with the note. Returns NULL if
 * the error is opaque, has no readable message, or is meant for the client instead of its model. */
json_t *note_add_to_error(json_t *error, const char *note);

#endif
