/* A sealed message can be read only in its own session, with its own key, and undamaged. */
#include <string.h>

#include "auth/vault/keyring.h"
#include "gateway/call/journal_payload.h"
#include "gateway/core/sealing.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "replication/store/store.h"
#include "testing.h"

#define OWN_KEY   "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
#define OTHER_KEY "BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBA"

/* The flags that select the binary and the text format. */
static const unsigned formats[] = {0, SEAL_MAY_BE_TEXT};
enum { FORMATS = sizeof formats / sizeof formats[0] };

static const char secret[] = "{\"token\":\"hush\"}";
static const struct session_id session = {{1}};
static struct keyring keyring;
static bool has_key;

static struct sealing_keys get_keys(void)
{
	return (struct sealing_keys){
	    .required = true, .usable = has_key, .keyring = has_key ? &keyring : NULL};
}

static const struct gateway gateway = {.config.sealing_keys = get_keys};

/* key is NULL for a node that has none. */
static void use_key(const char *key)
{
	const char *cause;

	has_key = key != NULL;
	if (has_key)
		assert_int_equal(keyring_parse(text_view(key), &keyring, &cause), ST_OK);
}

/* Write the text format, as state version 1 did. */
static void seal_as_text(struct bytes_view message, struct buf *out)
{
	char name[SESSION_ID_STR_SIZE];

	session_id_format(&session, name);
	buf_printf(out, "{\"erlmcp/sealed\":\"");
	for (size_t at = 0; at < message.len; at += KEYRING_PLAIN_MAX) {
		const size_t left = message.len - at;
		const struct bytes_view part = {
		    message.at + at, left < KEYRING_PLAIN_MAX ? left : KEYRING_PLAIN_MAX};

		assert_int_equal(
		    keyring_seal(&keyring, KEYRING_BINDING("message", name), part, out), ST_OK);
		buf_u8(out, '.');
	}
	buf_printf(out, "\"}");
}

static void seal(unsigned format, struct bytes_view message, struct buf *stored)
{
	use_key(OWN_KEY);
	if (format == SEAL_MAY_BE_TEXT)
		seal_as_text(message, stored);
	else
		assert_true(message_seal(&gateway, &session, NULL, message, stored));
	assert_true(message_is_sealed(buf_view(stored), format));
}

/* Also checks that a failure leaves nothing in the output, not even the parts that were intact. */
static bool unseals(const struct session_id *reader, struct bytes_view stored)
{
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);
	const bool unsealed = message_unseal(&gateway, reader, stored, &plain);

	assert_true(unsealed || plain.len == 0);
	return unsealed;
}

TEST(message_is_bound_to_its_session_and_key)
{
	for (size_t i = 0; i < FORMATS; i++) {
		AUTO_BUF stored = buf_with_limit(SIZE_MAX);

		seal(formats[i], text_view(secret), &stored);
		assert_true(unseals(&session, buf_view(&stored)));
		assert_false(unseals(&(struct session_id){{2}}, buf_view(&stored)));
		use_key(OTHER_KEY);
		assert_false(unseals(&session, buf_view(&stored)));
		use_key(NULL);
		assert_false(unseals(&session, buf_view(&stored)));
	}
}

TEST(truncated_message_is_rejected)
{
	for (size_t i = 0; i < FORMATS; i++) {
		const size_t ignored = formats[i] == SEAL_MAY_BE_TEXT ? strlen("}") : 0;
		AUTO_BUF stored = buf_with_limit(SIZE_MAX);

		seal(formats[i], text_view(secret), &stored);
		for (size_t len = 0; len < stored.len - ignored; len++) {
			const struct bytes_view start = {stored.base, len};

			if (message_is_sealed(start, formats[i]))
				assert_false(unseals(&session, start));
		}
	}
}

TEST(malformed_framing_is_rejected)
{
	static const char *const messages[] = {
	    SEALED_PLACEHOLDER, "{\"erlmcp/sealed\":\"no dot\"}",
	    "\xff\x7f\x7f an ID that is longer than the message"};

	use_key(OWN_KEY);
	for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++) {
		assert_true(message_is_sealed(text_view(messages[i]), SEAL_MAY_BE_TEXT));
		assert_false(unseals(&session, text_view(messages[i])));
	}
}

TEST(damaged_last_part_withholds_the_earlier_ones)
{
	static const uint8_t large[KEYRING_PLAIN_MAX + 100] = {'1'};
	AUTO_BUF stored = buf_with_limit(SIZE_MAX);
	uint8_t *digit;

	seal(SEAL_MAY_BE_TEXT, (struct bytes_view){large, sizeof large}, &stored);
	assert_true(unseals(&session, buf_view(&stored)));
	digit = &stored.base[stored.len - 50];
	*digit = *digit == 'A' ? 'B' : 'A';
	assert_false(unseals(&session, buf_view(&stored)));
}

TEST(node_without_a_key_stores_no_payload)
{
	static const enum journal_event_type types[] = {JOURNAL_BEGIN, JOURNAL_INPUT_REQUEST,
	                                                JOURNAL_INPUT_RESPONSE, JOURNAL_TASK,
	                                                JOURNAL_END};

	use_key(NULL);
	for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
		struct journal_event event = {.type = types[i], .payload = text_view(secret)};
		AUTO_BUF stored = buf_with_limit(SIZE_MAX);

		assert_false(journal_event_store(&gateway, &session, &event, true, &stored));
		assert_int_equal(journal_event_decode(buf_view(&stored), &event), ST_OK);
		assert_int_equal(event.payload.len, 0);
	}
}
