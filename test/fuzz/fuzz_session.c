/* Fuzz the store with forwarded commands and backup files.
 *
 * The input is a sequence of commands with 16-bit length prefixes, which are applied even if they
 * are invalid. The resulting state must survive a backup and restore. The input is then treated as
 * a backup file, which must be restored completely or not at all. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "support/state.h"

enum { RESULT_MAX = 64 << 10 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void apply_all(struct store *s, const uint8_t *data, size_t size)
{
	uint64_t index = 1;
	size_t at = 0;

	while (size - at >= 2) {
		size_t len = (size_t)data[at] << 8 | data[at + 1];
		struct store_reply reply;
		struct parse_error fault;
		struct buf result;
		enum status st;

		at += 2;
		if (len > size - at)
			len = size - at;
		buf_init(&result, RESULT_MAX);
		st = store_apply(s, index, data + at, len, &result);
		assert(st == ST_OK);
		st = store_result_decode(result.base, result.len, &reply);
		assert(st == ST_OK);
		if (command_check(data + at, len, &fault) != ST_OK)
			assert(reply.result != RESULT_OK);
		buf_close(&result);
		index++;
		at += len;
	}
}

static void restore_input(struct store *s, const uint8_t *data, size_t size)
{
	uint64_t digest = store_digest(s);
	struct archive_header head;
	struct parse_error fault;

	if (archive_restore(data, size, s, &head, &fault) != ST_OK)
		assert(store_digest(s) == digest);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct store *s;
	enum status st = test_store_new(&s);

	assert(st == ST_OK);
	apply_all(s, data, size);
	store_free(test_store_copy(s));
	restore_input(s, data, size);
	store_free(s);
	return 0;
}
