#include "telemetry/trace/config.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/url.h"
#include "lib/http/head.h"

#define DEFAULT_ENDPOINT "http://localhost:4318"

enum {
	VARIABLE_NAME_MAX = 64,
	WARNING_MAX = 400,
	DURATION_MAX_MS = 3600000,
	QUEUE_MAX = 65536,
};

/* An environment variable. */
struct variable {
	char name[VARIABLE_NAME_MAX];
	const char *value; /* NULL if it is unset or empty */
};

static void warn(const struct trace_environment *env, const char *fmt, ...) PRINTF(2, 3);

static void warn(const struct trace_environment *env, const char *fmt, ...)
{
	char text[WARNING_MAX];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	env->warn(env->arg, text);
}

static struct variable lookup(const struct trace_environment *env, const char *prefix,
                              const char *suffix)
{
	struct variable v;

	(void)snprintf(v.name, sizeof v.name, "%s%s", prefix, suffix);
	v.value = env->get(env->arg, v.name);
	if (v.value != NULL && v.value[0] == '\0')
		v.value = NULL;
	return v;
}

static struct variable sdk_variable(const struct trace_environment *env, const char *suffix)
{
	return lookup(env, "OTEL_", suffix);
}

/* The variable for traces takes precedence over the one for all signals. */
static struct variable exporter_variable(const struct trace_environment *env, const char *suffix)
{
	const struct variable v = lookup(env, "OTEL_EXPORTER_OTLP_TRACES_", suffix);

	return v.value != NULL ? v : lookup(env, "OTEL_EXPORTER_OTLP_", suffix);
}

static bool has_value(const struct variable *v, const char *value)
{
	return v->value != NULL && strcasecmp(v->value, value) == 0;
}

static bool lists_value(const struct variable *v, const char *value)
{
	return v->value != NULL &&
	       http_list_contains(&(struct http_text){v->value, strlen(v->value)}, value);
}

static int64_t read_integer(const struct trace_environment *env, struct variable v,
                            int64_t fallback, int64_t min, int64_t max)
{
	char *end;
	long long n;

	if (v.value == NULL)
		return fallback;
	n = strtoll(v.value, &end, 10);
	if (*end == '\0' && n >= min && n <= max)
		return n;
	warn(env, "%s must be an integer from %lld to %lld, not \"%.40s\". Using %lld", v.name,
	     (long long)min, (long long)max, v.value, (long long)fallback);
	return fallback;
}

/* A timeout of 0 means no limit. */
static int64_t read_timeout(const struct trace_environment *env, struct variable v,
                            int64_t fallback_ms)
{
	const int64_t ms = read_integer(env, v, fallback_ms, 0, DURATION_MAX_MS);

	return ms == 0 ? DURATION_MAX_MS : ms;
}

/* --- Lists of key=value pairs ---------------------------------------------------------------- */

/* Append the text from start to end to b, trimmed and percent-decoded. Returns false if it has an
 * invalid escape or a control character. */
static bool decode_item(const char *start, const char *end, struct buf *b)
{
	while (start < end && isspace((unsigned char)start[0]))
		start++;
	while (start < end && isspace((unsigned char)end[-1]))
		end--;
	while (start < end) {
		uint8_t c = (uint8_t)*start++;

		if (c == '%') {
			if (end - start < 2 || !isxdigit((unsigned char)start[0]) ||
			    !isxdigit((unsigned char)start[1]))
				return false;
			c = (uint8_t)strtoul((char[]){start[0], start[1], '\0'}, NULL, 16);
			start += 2;
		}
		if (c < ' ' || c == 0x7f)
			return false;
		buf_u8(b, c);
	}
	return buf_status(b) == ST_OK;
}

static bool add_pair(json_t *pairs, const char *start, const char *end)
{
	const char *equals = memchr(start, '=', (size_t)(end - start));
	AUTO_BUF key = buf_with_limit(SPAN_TEXT_MAX);
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	return equals != NULL && decode_item(start, equals, &key) && key.len > 0 &&
	       decode_item(equals + 1, end, &value) &&
	       json_object_set_new(pairs, buf_text(&key),
	                           json_string(value.len == 0 ? "" : buf_text(&value))) == 0;
}

/* Return a list in the format of W3C Baggage as a new object, or NULL if it is unset or invalid. */
static json_t *read_pairs(const struct trace_environment *env, const struct variable *v)
{
	json_t *pairs = v->value == NULL ? NULL : json_object();
	unsigned number = 1;

	for (const char *at = v->value; pairs != NULL && *at != '\0'; number++) {
		const char *end = at + strcspn(at, ",");

		if (at + strspn(at, " \t") != end && !add_pair(pairs, at, end)) {
			warn(env,
			     "%s is ignored because item %u is invalid. Write key=value,key=value, "
			     "with %%2C for a comma and %%25 for a percent sign in a value",
			     v->name, number);
			json_decref(pairs);
			return NULL;
		}
		at = *end == ',' ? end + 1 : end;
	}
	return pairs;
}

static char *read_headers(const struct trace_environment *env, enum otlp_encoding encoding)
{
	const struct variable v = exporter_variable(env, "HEADERS");
	json_auto_t *pairs = read_pairs(env, &v);
	const char *name;
	json_t *value;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	buf_printf(&b, "Content-Type: application/%s\n",
	           encoding == OTLP_JSON ? "json" : "x-protobuf");
	json_object_foreach (pairs, name, value) {
		if (http_text_is_token(&(struct http_text){name, strlen(name)}) &&
		    strncasecmp(name, "content-", 8) != 0)
			buf_printf(&b, "%s: %s\n", name, json_string_value(value));
		else
			warn(env, "%s: ignoring a header whose name is invalid or starts with %s",
			     v.name, "\"Content-\". Write name=value,name=value");
	}
	return buf_status(&b) == ST_OK ? xstrdup(buf_text(&b)) : NULL;
}

static json_t *read_resource(const struct trace_environment *env)
{
	const struct variable attributes = sdk_variable(env, "RESOURCE_ATTRIBUTES");
	const struct variable service = sdk_variable(env, "SERVICE_NAME");
	json_t *resource = json_pack("{s:s, s:s, s:o}", "service.name", "erlmcp", "service.version",
	                             ERLMCP_VERSION, "service.instance.id", json_text(env->node));
	json_auto_t *pairs = read_pairs(env, &attributes);

	(void)json_object_update(resource, pairs);
	if (service.value != NULL)
		(void)json_object_set_new(resource, "service.name", json_text(service.value));
	return resource;
}

/* --- Exporter -------------------------------------------------------------------------------- */

/* Unlike an SDK, erlmcp exports nothing unless a variable asks for it. */
static bool is_enabled(const struct trace_environment *env)
{
	const struct variable disabled = sdk_variable(env, "SDK_DISABLED");
	const struct variable exporter = sdk_variable(env, "TRACES_EXPORTER");

	if (has_value(&disabled, "true") || has_value(&exporter, "none"))
		return false;
	if (disabled.value != NULL && !has_value(&disabled, "false"))
		warn(env, "%s must be true or false, not \"%.40s\". Using false", disabled.name,
		     disabled.value);
	if (exporter.value == NULL)
		return exporter_variable(env, "ENDPOINT").value != NULL;
	if (!has_value(&exporter, "otlp"))
		warn(env, "%s=%.40s is not supported: the only exporter is otlp. %s", exporter.name,
		     exporter.value,
		     lists_value(&exporter, "otlp") ? "Ignoring the others" : "Tracing is off");
	return lists_value(&exporter, "otlp");
}

static char *read_url(const struct trace_environment *env)
{
	const struct variable v = exporter_variable(env, "ENDPOINT");
	const char *url = v.value == NULL ? DEFAULT_ENDPOINT : v.value;
	struct url parsed;
	const char *query;
	size_t len;

	if (!url_parse(url, &parsed)) {
		warn(env,
		     "%s must start with http:// or https:// and be a valid URL, as in %s. Tracing "
		     "is off",
		     v.name, DEFAULT_ENDPOINT);
		return NULL;
	}
	if (strstr(v.name, "_TRACES_") != NULL)
		return xstrdup(url);
	len = parsed.written.origin_len + parsed.written.path.len;
	query = url + len;
	len -= url[len - 1] == '/';
	return xasprintf("%.*s/v1/traces%s", (int)len, url, query);
}

static enum otlp_encoding read_encoding(const struct trace_environment *env)
{
	const struct variable v = exporter_variable(env, "PROTOCOL");

	if (has_value(&v, "http/json"))
		return OTLP_JSON;
	if (v.value != NULL && !has_value(&v, "http/protobuf"))
		warn(env,
		     "%s=%.40s is not supported. Using http/protobuf, so the endpoint must be the "
		     "collector's OTLP/HTTP port (usually 4318)",
		     v.name, v.value);
	return OTLP_PROTOBUF;
}

static void warn_unsupported(const struct trace_environment *env)
{
	const struct variable compression = exporter_variable(env, "COMPRESSION");
	const struct variable certificate = exporter_variable(env, "CLIENT_CERTIFICATE");
	const struct variable propagators = sdk_variable(env, "PROPAGATORS");

	if (compression.value != NULL && !has_value(&compression, "none"))
		warn(env, "%s=%.40s is not supported. Spans are sent uncompressed",
		     compression.name, compression.value);
	if (certificate.value != NULL)
		warn(env, "%s is not supported. Authenticate with OTEL_EXPORTER_OTLP_HEADERS",
		     certificate.name);
	if (propagators.value != NULL && !lists_value(&propagators, "tracecontext"))
		warn(env, "%s=%.40s is not supported. Using tracecontext", propagators.name,
		     propagators.value);
}

/* --- Sampling -------------------------------------------------------------------------------- */

static double read_ratio(const struct trace_environment *env)
{
	const struct variable v = sdk_variable(env, "TRACES_SAMPLER_ARG");
	char *end;
	double ratio;

	if (v.value == NULL)
		return 1;
	ratio = strtod(v.value, &end);
	if (*end == '\0' && ratio >= 0 && ratio <= 1)
		return ratio;
	warn(env, "%s must be a number from 0 to 1, not \"%.40s\". Using 1", v.name, v.value);
	return 1;
}

static void read_sampler(const struct trace_environment *env, struct trace_config *config)
{
	static const char prefix[] = "parentbased_";
	const struct variable v = sdk_variable(env, "TRACES_SAMPLER");
	const char *name = v.value == NULL ? "parentbased_always_on" : v.value;

	config->parent_based = strncasecmp(name, prefix, sizeof prefix - 1) == 0;
	name += config->parent_based ? sizeof prefix - 1 : 0;
	config->sample_ratio = 1;
	if (strcasecmp(name, "always_off") == 0) {
		config->sample_ratio = 0;
	} else if (strcasecmp(name, "traceidratio") == 0) {
		config->sample_ratio = read_ratio(env);
	} else if (strcasecmp(name, "always_on") != 0) {
		config->parent_based = true;
		warn(env,
		     "%s=%.40s is not supported. Choose always_on, always_off or traceidratio, "
		     "optionally prefixed with parentbased_. Using parentbased_always_on",
		     v.name, v.value);
	}
}

/* The last 56 bits of a trace ID are its random part (W3C Trace Context Level 2, 3.2.2.5.2). */
bool trace_config_samples(const struct trace_config *config, const struct span_context *parent,
                          const uint8_t trace_id[TRACE_ID_BYTES])
{
	const uint64_t range = UINT64_C(1) << 56;
	uint64_t random = 0;

	if (config->parent_based && span_context_is_valid(parent))
		return parent->sampled;
	for (size_t i = TRACE_ID_BYTES - 7; i < TRACE_ID_BYTES; i++)
		random = random << 8 | trace_id[i];
	return random >= range - (uint64_t)(config->sample_ratio * (double)range);
}

/* --- Loading --------------------------------------------------------------------------------- */

static void read_batching(const struct trace_environment *env, struct trace_config *config)
{
	const int64_t queue_max =
	    read_integer(env, sdk_variable(env, "BSP_MAX_QUEUE_SIZE"), 2048, 1, QUEUE_MAX);

	config->queue_max = (size_t)queue_max;
	config->batch_max =
	    (size_t)read_integer(env, sdk_variable(env, "BSP_MAX_EXPORT_BATCH_SIZE"),
	                         queue_max < 512 ? queue_max : 512, 1, queue_max);
	config->delay_ms =
	    read_integer(env, sdk_variable(env, "BSP_SCHEDULE_DELAY"), 5000, 0, DURATION_MAX_MS);
	config->retry_limit_ms = read_timeout(env, sdk_variable(env, "BSP_EXPORT_TIMEOUT"), 30000);
	config->timeout_ms = read_timeout(env, exporter_variable(env, "TIMEOUT"), 10000);
}

bool trace_config_load(const struct trace_environment *env, struct trace_config *ret)
{
	const struct variable ca_file = exporter_variable(env, "CERTIFICATE");

	*ret = (struct trace_config){.url = is_enabled(env) ? read_url(env) : NULL};
	if (ret->url == NULL)
		return false;
	ret->encoding = read_encoding(env);
	ret->headers = read_headers(env, ret->encoding);
	ret->resource = read_resource(env);
	ret->ca_file = ca_file.value == NULL ? NULL : xstrdup(ca_file.value);
	read_sampler(env, ret);
	read_batching(env, ret);
	warn_unsupported(env);
	if (ret->headers != NULL && ret->resource != NULL)
		return true;
	warn(env, "Out of memory. Tracing is off");
	trace_config_close(ret);
	return false;
}

void trace_config_close(struct trace_config *config)
{
	free(config->url);
	free(config->headers);
	free(config->ca_file);
	json_decref(config->resource);
	*config = (struct trace_config){.url = NULL};
}
