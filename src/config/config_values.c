/* Parsing and formatting of setting values. Parse errors describe the rule that was violated. */
#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "config/config_internal.h"
#include "config/units.h"
#include "lib/base/address.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"

struct field {
	const struct config_key *key;
	const char *text; /* text to parse */
	void *dest;       /* destination field within *values */
	struct node_config *values;
	char *error;
	size_t error_cap;
};

struct unit {
	const char *name;
	int64_t factor;
};

static const struct unit duration_units[] = {{"", 1000},   {"ms", 1},      {"s", 1000},
                                             {"m", 60000}, {"h", 3600000}, {NULL, 0}};
static const struct unit size_units[] = {{"", 1}, {"K", KIBI}, {"M", MEBI}, {"G", GIBI}, {NULL, 0}};
static const struct unit no_units[] = {{"", 1}, {NULL, 0}};

static enum status PRINTF(2, 3) invalid_value(const struct field *f, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(f->error, f->error_cap, fmt, args);
	va_end(args);
	return ST_INVALID;
}

static bool parse_with_unit(const char *text, const struct unit *units, int64_t *ret)
{
	char *end;
	long long v;

	if (!isdigit((unsigned char)text[0]))
		return false;
	errno = 0;
	v = strtoll(text, &end, 10);
	if (errno != 0)
		return false;
	for (; units->name != NULL; units++) {
		if (strcmp(end, units->name) == 0)
			return !ckd_mul(ret, (int64_t)v, units->factor);
	}
	return false;
}

static enum status parse_int(const struct field *f)
{
	const bool is_port = f->key->unit != NULL && strcmp(f->key->unit, "port") == 0;
	const char *unit = f->key->unit == NULL || is_port ? "" : f->key->unit;
	int64_t v;

	if (!parse_with_unit(f->text, no_units, &v) || v < f->key->min || v > f->key->max)
		return invalid_value(f, "must be a %s number%s%s from %lld to %lld",
		                     is_port ? "port" : "whole", unit[0] == '\0' ? "" : " of ",
		                     unit, (long long)f->key->min, (long long)f->key->max);
	*(uint32_t *)f->dest = (uint32_t)v;
	return ST_OK;
}

static enum status parse_duration(const struct field *f)
{
	int64_t v;

	if (!parse_with_unit(f->text, duration_units, &v) || v < f->key->min || v > f->key->max)
		return invalid_value(
		    f,
		    "must be a number of seconds from %lld to %lld, or a number with one "
		    "of the units ms, s, m, h",
		    (long long)f->key->min / 1000, (long long)f->key->max / 1000);
	*(int64_t *)f->dest = v;
	return ST_OK;
}

static enum status parse_size(const struct field *f)
{
	int64_t v;

	if (!parse_with_unit(f->text, size_units, &v) || v < f->key->min || v > f->key->max)
		return invalid_value(
		    f,
		    "must be a number of bytes from %lld to %lld, or a number with one of "
		    "the units K, M, G",
		    (long long)f->key->min, (long long)f->key->max);
	*(int64_t *)f->dest = v;
	return ST_OK;
}

static enum status parse_bool(const struct field *f)
{
	static const struct {
		const char *text;
		bool value;
	} words[] = {{"true", true}, {"false", false}, {"1", true},  {"0", false},
	             {"yes", true},  {"no", false},    {"on", true}, {"off", false}};

	for (size_t i = 0; i < ARRAY_LEN(words); i++) {
		if (strcasecmp(f->text, words[i].text) == 0) {
			*(bool *)f->dest = words[i].value;
			return ST_OK;
		}
	}
	return invalid_value(f, "must be true or false");
}

static enum status parse_string(const struct field *f)
{
	const size_t len = strlen(f->text);

	assert(f->key->max > 1);
	if (len == 0)
		return invalid_value(f, "must not be empty");
	if (len >= (size_t)f->key->max)
		return invalid_value(f, "must be shorter than %lld bytes", (long long)f->key->max);
	memcpy(f->dest, f->text, len + 1);
	return ST_OK;
}

static enum status parse_enum(const struct field *f)
{
	char list[128] = "";

	for (uint32_t i = 0; f->key->choices[i] != NULL; i++) {
		if (strcasecmp(f->text, f->key->choices[i]) == 0) {
			*(uint32_t *)f->dest = i;
			return ST_OK;
		}
		config_snprintf(list + strlen(list), sizeof list - strlen(list), "%s%s",
		                i == 0 ? "" : ", ", f->key->choices[i]);
	}
	return invalid_value(f, "must be one of %s", list);
}

static bool is_name_char(char c, const char *extra_chars)
{
	return isalnum((unsigned char)c) || (c != '\0' && strchr(extra_chars, c) != NULL);
}

bool config_is_node_name(const char *s, const char **reason)
{
	const char *at = strchr(s, '@');
	const size_t len = strlen(s);

	*reason = "must be a node name such as erlmcp@host1.example.com: name, @, host";
	if (at == NULL || at == s || at[1] == '\0' || strchr(at + 1, '@') != NULL)
		return false;
	*reason = "must be shorter than 256 bytes";
	if (len >= NODE_NAME_MAX)
		return false;
	*reason = "must have only letters, digits, _ and - before the @, and only letters, digits, "
	          "., _, - and : after it";
	for (const char *c = s; c < at; c++) {
		if (!is_name_char(*c, "_-"))
			return false;
	}
	for (const char *c = at + 1; *c != '\0'; c++) {
		if (!is_name_char(*c, "._-:"))
			return false;
	}
	return true;
}

/* Parse this node's name. The host part is optional; config_load() adds it if it is missing. */
static enum status parse_node(const struct field *f)
{
	const bool bare = strchr(f->text, '@') == NULL;
	char name[CONFIG_TEXT_MAX];
	const char *reason;

	config_snprintf(name, sizeof name, "%s%s", f->text, bare ? "@host" : "");
	if (!config_is_node_name(name, &reason))
		return invalid_value(f, "%s", reason);
	memcpy(f->dest, f->text, strlen(f->text) + 1);
	return ST_OK;
}

static bool has_seed(const struct node_config *values, const char *name)
{
	for (size_t i = 0; i < values->n_seeds; i++) {
		if (strcmp(values->seeds[i], name) == 0)
			return true;
	}
	return false;
}

static enum status add_seed(const struct field *f, const char *name)
{
	const char *reason;

	if (!config_is_node_name(name, &reason))
		return invalid_value(f, "contains \"%.64s\", which %s", name, reason);
	if (has_seed(f->values, name))
		return ST_OK;
	if (f->values->n_seeds == MEMBERS_MAX)
		return invalid_value(f, "must have at most %d different names", MEMBERS_MAX);
	memcpy(f->values->seeds[f->values->n_seeds++], name, strlen(name) + 1);
	return ST_OK;
}

static enum status split_nodes(const struct field *into, char *text)
{
	enum status st = ST_OK;
	char *item;

	while (st == ST_OK && (item = strsep(&text, ", \t\r\n")) != NULL) {
		if (item[0] != '\0')
			st = add_seed(into, item);
	}
	return st;
}

/* Parse a list of node names separated by commas or whitespace. Empty items are ignored. */
static enum status parse_nodes(const struct field *f)
{
	struct node_config *parsed = xcalloc(1, sizeof *parsed);
	char *copy = xstrdup(f->text);
	struct field into = *f;
	enum status st;

	into.values = parsed;
	st = split_nodes(&into, copy);
	if (st == ST_OK) {
		memcpy(f->values->seeds, parsed->seeds, sizeof parsed->seeds);
		f->values->n_seeds = parsed->n_seeds;
	}
	free(copy);
	free(parsed);
	return st;
}

/* Parse a 16-bit integer in Erlang syntax (64768 or 16#fd00), skipping surrounding whitespace. */
static bool parse_tuple_element(const char **text, unsigned *ret)
{
	static const char blanks[] = " \t";
	const char *begin = *text + strspn(*text, blanks);
	unsigned long value;
	char *end;

	if (!isdigit((unsigned char)*begin))
		return false;
	value = strtoul(begin, &end, 10);
	if (value == 16 && *end == '#')
		value = strtoul(end + 1, &end, 16);
	*text = end + strspn(end, blanks);
	*ret = (unsigned)value;
	return value <= UINT16_MAX;
}

/* Convert an Erlang address tuple, {A,B,C,D} for IPv4 or {A,B,C,D,E,F,G,H} for IPv6, to standard
 * notation. */
static bool tuple_to_address(const char *text, char *ret, size_t cap)
{
	unsigned p[8] = {0};
	size_t n = 0;

	for (char separator = '{'; n < 8 && *text == separator; separator = ',') {
		text++;
		if (!parse_tuple_element(&text, &p[n++]))
			return false;
	}
	if (n == 4)
		config_snprintf(ret, cap, "%u.%u.%u.%u", p[0], p[1], p[2], p[3]);
	else
		config_snprintf(ret, cap, "%x:%x:%x:%x:%x:%x:%x:%x", p[0], p[1], p[2], p[3], p[4],
		                p[5], p[6], p[7]);
	return (n == 4 || n == 8) && strcmp(text, "}") == 0;
}

static enum status parse_address(const struct field *f)
{
	union address address;
	char text[CONFIG_ADDRESS_MAX];

	if (f->text[0] == '\0') {
		*(char *)f->dest = '\0';
		return ST_OK;
	}
	config_snprintf(text, sizeof text, "%s", f->text);
	if ((text[0] == '{' && !tuple_to_address(f->text, text, sizeof text)) ||
	    !address_parse(text, 0, &address))
		return invalid_value(
		    f, "must be an IPv4 or IPv6 address, written 172.28.0.1, fd00::1, "
		       "{172,28,0,1} or {16#fd00,0,0,0,0,0,0,1}");
	address_text(&address, f->dest);
	return ST_OK;
}

static enum status (*const parsers[])(const struct field *f) = {
    [CONFIG_BOOL] = parse_bool,         [CONFIG_INT] = parse_int,
    [CONFIG_DURATION] = parse_duration, [CONFIG_SIZE] = parse_size,
    [CONFIG_STRING] = parse_string,     [CONFIG_NODE] = parse_node,
    [CONFIG_NODES] = parse_nodes,       [CONFIG_ADDRESS] = parse_address,
    [CONFIG_ENUM] = parse_enum,
};

enum status config_parse(const struct config_key *key, const char *text, struct node_config *values,
                         char *reason, size_t reason_cap)
{
	const struct field f = {key,    text,   (char *)values + key->offset,
	                        values, reason, reason_cap};

	assert(key->type < ARRAY_LEN(parsers));
	return parsers[key->type](&f);
}

static void format_duration(int64_t ms, struct buf *b)
{
	if (ms % 1000 == 0)
		buf_printf(b, "%lld", (long long)ms / 1000);
	else
		buf_printf(b, "%lldms", (long long)ms);
}

static void format_size(int64_t bytes, struct buf *b)
{
	static const struct unit units[] = {{"G", GIBI}, {"M", MEBI}, {"K", KIBI}, {"", 1}};
	size_t i = 0;

	while (bytes % units[i].factor != 0)
		i++;
	buf_printf(b, "%lld%s", (long long)(bytes / units[i].factor), units[i].name);
}

void config_format(const struct config_key *key, const struct node_config *values, struct buf *b)
{
	const void *value = (const char *)values + key->offset;

	switch (key->type) {
	case CONFIG_BOOL:
		buf_printf(b, "%s", *(const bool *)value ? "true" : "false");
		break;
	case CONFIG_INT:
		buf_printf(b, "%u", *(const uint32_t *)value);
		break;
	case CONFIG_DURATION:
		format_duration(*(const int64_t *)value, b);
		break;
	case CONFIG_SIZE:
		format_size(*(const int64_t *)value, b);
		break;
	case CONFIG_ENUM:
		buf_printf(b, "%s", key->choices[*(const uint32_t *)value]);
		break;
	case CONFIG_NODES:
		for (size_t i = 0; i < values->n_seeds; i++)
			buf_printf(b, "%s%s", i == 0 ? "" : ",", values->seeds[i]);
		break;
	case CONFIG_STRING:
	case CONFIG_NODE:
	case CONFIG_ADDRESS:
		buf_printf(b, "%s", (const char *)value);
		break;
	}
}
