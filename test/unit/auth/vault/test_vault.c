/* Key files, sealed values and the rows of personal secrets. */
#include <stdint.h>

#include "lib/base/base64.h"
#include "testing.h"

#include "auth/vault/personal_secret.h"
#include "lib/base/json_text.h"

#define OLD_KEY "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
#define NEW_KEY "BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBA"

static struct buf sealed;
static struct buf plain;

static struct bytes_view view(const char *text)
{
	return (struct bytes_view){(const uint8_t *)text, strlen(text)};
}

static struct keyring parse(const char *text)
{
	struct keyring keyring;
	const char *cause;

	assert_int_equal(keyring_parse(view(text), &keyring, &cause), ST_OK);
	buf_reset(&sealed);
	buf_reset(&plain);
	return keyring;
}

TEST(test_invalid_key_files)
{
	static const char *const files[] = {"",
	                                    "# only\n",
	                                    "lost 12345678\n",
	                                    "short",
	                                    OLD_KEY "=",
	                                    OLD_KEY "AAAA",
	                                    OLD_KEY "\nnot a key",
	                                    "AAAA",
	                                    OLD_KEY "\nlast 12345678"};
	struct keyring keyring = parse("# comment\r\n\n" OLD_KEY " \r\nlost 12345678\n" NEW_KEY);
	const char *cause;

	assert_true(keyring.n_keys == 2 && keyring.sealing == 1);
	assert_true(keyring_is_lost(&keyring, view("12345678rest")));
	assert_false(keyring_is_lost(&keyring, view(keyring.keys[0].id)));
	assert_false(keyring_is_lost(&keyring, (struct bytes_view){view("12345678").at, 7}));
	for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
		assert_int_equal(keyring_parse(view(files[i]), &keyring, &cause), ST_MALFORMED);
	for (size_t i = 0; i <= KEYRING_KEYS_MAX; i++) {
		assert_int_equal(keyring_generate(&plain), ST_OK);
		assert_int_equal(keyring_parse(buf_view(&plain), &keyring, &cause),
		                 i < KEYRING_KEYS_MAX ? ST_OK : ST_MALFORMED);
	}
}

TEST(test_base64url_is_canonical)
{
	static const char *const invalid[] = {"A", "QR", "QQ==", "QQ ", " QQ", "+/8", "Q\nQ"};

	buf_reset(&plain);
	assert_int_equal(base64url_decode(view("-_8"), &plain), ST_OK);
	assert_string_equal(buf_text(&plain), "\xfb\xff");
	for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
		assert_int_equal(base64url_decode(view(invalid[i]), &plain), ST_MALFORMED);
}

TEST(test_base64_is_padded_and_canonical_at_every_length)
{
	static const char *const invalid[] = {"QQ", "QQ=", "QR==", "====", "-_8=", "QQ==QQ=="};
	uint8_t bytes[400];

	for (size_t len = 1; len <= sizeof bytes; len++) {
		AUTO_BUF text = buf_with_limit(SIZE_MAX);
		AUTO_BUF decoded = buf_with_limit(len);

		bytes[len - 1] = (uint8_t)(len * 251);
		base64_encode(&text, bytes, len);
		assert_int_equal(text.len, (len + 2) / 3 * 4);
		assert_int_equal(base64_decode(buf_view(&text), &decoded), ST_OK);
		assert_int_equal(decoded.len, len);
		assert_memory_equal(decoded.base, bytes, len);
	}
	for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
		assert_int_equal(base64_decode(view(invalid[i]), &plain), ST_MALFORMED);
}

static enum status unseal(const struct keyring *keyring, const char *const *binding)
{
	return keyring_unseal(keyring, binding, buf_view(&sealed), &plain);
}

TEST(test_sealed_values)
{
	const char *const *binding = KEYRING_BINDING("a", "bc");
	const struct keyring other = parse(NEW_KEY);
	const struct keyring rotated = parse(OLD_KEY "\n" NEW_KEY);
	const struct keyring keyring = parse(OLD_KEY);

	assert_int_equal(keyring_seal(NULL, binding, view("text"), &sealed), ST_UNSUPPORTED);
	assert_int_equal(keyring_seal(&keyring, binding, view("text"), &sealed), ST_OK);
	assert_int_equal(sealed.len, KEYRING_SEALED_LEN(4));
	assert_int_equal(unseal(&keyring, KEYRING_BINDING("ab", "c")), ST_MALFORMED);
	assert_int_equal(unseal(&keyring, KEYRING_BINDING("a", "bc", "")), ST_MALFORMED);
	assert_int_equal(unseal(&other, binding), ST_UNSUPPORTED);
	assert_int_equal(unseal(NULL, binding), ST_UNSUPPORTED);
	for (size_t bit = 0; bit < 8 * sealed.len; bit++) {
		sealed.base[bit / 8] ^= (uint8_t)(1U << bit % 8);
		assert_int_not_equal(unseal(&keyring, binding), ST_OK);
		sealed.base[bit / 8] ^= (uint8_t)(1U << bit % 8);
	}
	assert_int_equal(unseal(&rotated, binding), ST_OK);
	assert_string_equal(buf_text(&plain), "text");

	buf_reset(&plain);
	assert_int_equal(keyring_seal(&keyring, binding, view("text"), &plain), ST_OK);
	assert_string_not_equal(buf_text(&plain), buf_text(&sealed));
}

/* Values in existing clusters and backups must stay readable. This one was made with another
 * implementation. */
TEST(test_stored_format)
{
	const struct keyring keyring = parse(OLD_KEY);

	buf_printf(&sealed, "pwVoKwqZAAECAwQFBgcICQoLDA0ODxAREhMUFRYXxSXmVT3t_4iGlj6ftBJRxgK7aQ4");
	assert_int_equal(unseal(&keyring, KEYRING_BINDING("a", "bc")), ST_OK);
	assert_string_equal(buf_text(&plain), "text");
}

TEST(test_binary_format)
{
	static const uint8_t large[KEYRING_PLAIN_MAX + 1] = {1};
	const struct keyring keyring = parse(OLD_KEY);
	const struct keyring other = parse(NEW_KEY);
	const char *const *binding = KEYRING_BINDING("a");

	assert_int_equal(keyring_seal_binary(&keyring, binding,
	                                     (struct bytes_view){large, sizeof large}, &sealed),
	                 ST_OK);
	assert_int_equal(sealed.len, sizeof large + KEYRING_OVERHEAD);
	assert_int_equal(keyring_unseal_binary(&other, binding, buf_view(&sealed), &plain),
	                 ST_UNSUPPORTED);
	assert_int_equal(
	    keyring_unseal_binary(&keyring, KEYRING_BINDING("b"), buf_view(&sealed), &plain),
	    ST_MALFORMED);
	for (size_t len = 0; len <= KEYRING_OVERHEAD + 1; len++)
		assert_int_equal(keyring_unseal_binary(&keyring, binding,
		                                       (struct bytes_view){sealed.base, len},
		                                       &plain),
		                 ST_MALFORMED);
	assert_int_equal(plain.len, 0);
	assert_int_equal(keyring_unseal_binary(&keyring, binding, buf_view(&sealed), &plain),
	                 ST_OK);
	assert_int_equal(plain.len, sizeof large);
	assert_memory_equal(plain.base, large, sizeof large);
}

#define NAME(...) (&(struct personal_secret_name){__VA_ARGS__})

static enum status open_as(const struct keyring *keyring, const json_t *record,
                           const struct personal_secret_name *name)
{
	json_t *values;
	const enum status st = personal_secret_open(keyring, name, record, &values);

	if (st == ST_OK)
		assert_string_equal(json_string_value(json_object_get(values, "token")),
		                    "hush hush");
	json_decref(values);
	return st;
}

static json_t *store_as(const struct keyring *keyring, const struct personal_secret_name *name)
{
	static const char *const invalid[] = {"", " \r\n", "a\r\nX-Injected: 1", "clich\xc3\xa9",
	                                      "a\x7f"};
	json_t *values = json_object();

	for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
		assert_int_equal(personal_secret_set(values, "token", invalid[i]), ST_INVALID);
	assert_int_equal(personal_secret_set(values, "token", " hush hush\n"), ST_OK);
	buf_reset(&sealed);
	assert_int_equal(personal_secret_encode(keyring, name, values, 1, &sealed), ST_OK);
	json_decref(values);
	return personal_secret_parse(buf_view(&sealed));
}

static json_t *rotate(json_t *record)
{
	const struct keyring rotated = parse(OLD_KEY "\n" NEW_KEY);

	buf_reset(&sealed);
	assert_int_equal(personal_secret_reseal(&rotated, record, &sealed), ST_OK);
	json_decref(record);
	return personal_secret_parse(buf_view(&sealed));
}

TEST(test_personal_secrets)
{
	const struct personal_secret_name other = {"alice", "web", "b@1", "b"};
	const struct keyring newest = parse(NEW_KEY);
	const struct keyring keyring = parse(OLD_KEY);
	json_t *record = store_as(&keyring, NAME("alice", "web", "a@1", "a"));
	json_t *forged = store_as(&keyring, &other);

	assert_int_equal(open_as(&keyring, record, NAME("bob", "web", "a@1", "a")), ST_MALFORMED);
	assert_int_equal(open_as(&keyring, record, NAME("alice", "x", "a@1", "a")), ST_MALFORMED);
	assert_int_equal(open_as(&keyring, record, NAME("alice", "web", "a", NULL)), ST_REFUSED);
	assert_int_equal(open_as(&keyring, record, &other), ST_REFUSED);

	assert_int_equal(json_object_set(forged, "sealed", json_object_get(record, "sealed")), 0);
	assert_int_equal(open_as(&keyring, forged, &other), ST_MALFORMED);
	assert_int_equal(
	    json_object_set(forged, "destination", json_object_get(record, "destination")), 0);
	assert_int_equal(open_as(&keyring, forged, &other), ST_MALFORMED);
	forged = rotate(forged);
	assert_int_equal(open_as(&newest, forged, &other), ST_REFUSED);
	json_decref(forged);

	record = rotate(record);
	assert_int_equal(open_as(&newest, record, NAME("alice", "web", "a@1", "a")), ST_OK);
	assert_int_equal(open_as(&newest, record, NAME("alice", "web", "a@2", "a")), ST_OK);
	json_decref(record);

	record = store_as(&keyring, NAME("alice", "web", "a@1", NULL)); /* a row without a proof */
	assert_int_equal(open_as(&keyring, record, NAME("alice", "web", "a@1", "a")), ST_OK);
	assert_int_equal(open_as(&keyring, record, NAME("alice", "web", "a@2", "a")), ST_REFUSED);
	json_decref(record);
}

TEST(test_record_cannot_be_edited_to_name_another_command)
{
	const struct personal_secret_name other = {"alice", "web", "b@1", "b"};
	const struct keyring keyring = parse(OLD_KEY);
	json_auto_t *edited = store_as(&keyring, NAME("alice", "web", "a@1", "a"));
	json_auto_t *model = store_as(&keyring, &other);

	assert_int_equal(
	    json_object_set(edited, "unversioned", json_object_get(model, "unversioned")), 0);
	assert_int_equal(open_as(&keyring, edited, &other), ST_MALFORMED);
}

TEST(test_size_limits)
{
	static uint8_t large[KEYRING_SEALED_LEN(KEYRING_PLAIN_MAX) + 4];
	const struct keyring keyring = parse(OLD_KEY);
	const char *const *binding = KEYRING_BINDING("a");
	AUTO_BUF small = buf_with_limit(KEYRING_OVERHEAD);

	assert_int_equal(keyring_seal(&keyring, binding,
	                              (struct bytes_view){large, KEYRING_PLAIN_MAX + 1}, &sealed),
	                 ST_LIMIT);
	assert_int_equal(
	    keyring_unseal(&keyring, binding, (struct bytes_view){large, sizeof large}, &plain),
	    ST_MALFORMED);

	assert_int_equal(keyring_seal_binary(&keyring, binding, view("text"), &small), ST_LIMIT);
	assert_int_equal(small.len, 0);
	buf_reset(&small);
	assert_int_equal(keyring_seal_binary(&keyring, binding,
	                                     (struct bytes_view){large, KEYRING_OVERHEAD + 1},
	                                     &sealed),
	                 ST_OK);
	assert_int_equal(keyring_unseal_binary(&keyring, binding, buf_view(&sealed), &small),
	                 ST_LIMIT);
}

TEST(test_personal_secret_needs_its_key)
{
	const struct personal_secret_name name = {"alice", "web", "a@1", "a"};
	const struct keyring other = parse(NEW_KEY);
	const struct keyring keyring = parse(OLD_KEY);
	json_auto_t *record = store_as(&keyring, &name);
	json_auto_t *values = json_pack("{s:s}", "token", "hush hush");

	assert_int_equal(open_as(&other, record, &name), ST_UNSUPPORTED);
	assert_int_equal(personal_secret_reseal(&other, record, &plain), ST_UNSUPPORTED);
	assert_int_equal(personal_secret_encode(NULL, &name, values, 1, &plain), ST_UNSUPPORTED);
	assert_int_equal(plain.len, 0);
}

TEST(test_incomplete_records)
{
	static const char *const members[] = {"user", "upstream", "destination", "updated_ms",
	                                      "sealed"};
	const struct personal_secret_name name = {"alice", "web", "a@1", "a"};
	const struct keyring keyring = parse(OLD_KEY);

	for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
		json_t *record = store_as(&keyring, &name);

		assert_int_equal(json_object_del(record, members[i]), 0);
		buf_reset(&sealed);
		json_write(&sealed, record);
		assert_null(personal_secret_parse(buf_view(&sealed)));
	}
	assert_int_equal(open_as(&keyring, NULL, &name), ST_MALFORMED);
}

BEFORE_ALL_TESTS()
{
	buf_init(&sealed, SIZE_MAX);
	buf_init(&plain, SIZE_MAX);
}

AFTER_ALL_TESTS()
{
	buf_close(&sealed);
	buf_close(&plain);
}
