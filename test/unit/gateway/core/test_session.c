/* Tests that a single session read provides all the session data an MCP request needs. */
#include <string.h>

#include "gateway/call/journal_index.h"
#include "gateway/core/session.h"
#include "gateway/placement/placement.h"
#include "testing.h"
#include "upstream/provider/provider.h"

static struct bytes_view view(const char *text)
{
	return (struct bytes_view){(const uint8_t *)text, strlen(text)};
}

static void put_text(struct buf *b, const void *at, size_t len)
{
	buf_u32(b, (uint32_t)len);
	buf_bytes(b, at, len);
}

/* Append a key-value pair in the encoding used by replication/replica/ipc.c. */
static void put_key(struct buf *b, const char *name, const void *value, size_t len)
{
	buf_u8(b, 1);
	put_text(b, name, strlen(name));
	put_text(b, value, len);
	buf_u64(b, 7);
}

TEST(session_read_includes_upstream_placement)
{
	const struct provider_affinity affinity = {.name = "files"};
	const struct provider files = {.affinity = &affinity};
	const struct session_id id = {{1}};
	struct ipc_session session = {
	    .protocol = view("2025-11-25"), .capabilities = view("{}"), .principal = view("")};
	const uint64_t process = 42;
	struct mcp_session s;
	uint8_t record[sizeof process + 1] = {0};
	struct buf keys;

	buf_init(&keys, SIZE_MAX);
	put_key(&keys, MCP_KEY_LEVEL, "\4", 1);
	memcpy(record, &process, sizeof process);
	put_key(&keys, MCP_KEY_PLACEMENT "files", record, sizeof record);
	buf_u8(&keys, 0);
	assert_int_equal(buf_status(&keys), ST_OK);
	session.keys = cursor_of(keys.base, keys.len);
	assert_true(mcp_session_decode(&id, session, "", &s));
	assert_int_equal(s.log_level, 4);
	assert_int_equal(placement_stored_owner(&session, NULL, &files).process, process);
	buf_close(&keys);
}

/* Two nodes may both read the session before either has written the call's journal. */
TEST(new_journal_is_placed_by_its_request)
{
	const struct ipc_session session = {.streams = cursor_of("", 1)};
	uint32_t first;
	uint32_t again;
	uint32_t other;

	assert_false(journal_select_stream(session, 0x1234, true, &first));
	assert_false(journal_select_stream(session, 0x1234, true, &again));
	assert_false(journal_select_stream(session, 0x5678, true, &other));
	assert_int_equal(first, again);
	assert_int_not_equal(first, other);
}
