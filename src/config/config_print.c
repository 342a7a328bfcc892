/* Formats the settings reference and the effective values as text, JSON or Markdown. */
#include <openssl/evp.h>
#include <string.h>

#include "config/config_internal.h"
#include "config/settings.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/os/public_log.h"

enum { NAME_WIDTH = 26, SOURCE_COLUMN = 52, WRAP_COLUMNS = 80, FINGERPRINT_ROUNDS = 50000 };

static const char *const source_names[] = {
    [SOURCE_DEFAULT] = "default",         [SOURCE_DERIVED] = "derived",
    [SOURCE_SYS_CONFIG] = "sys.config",   [SOURCE_VM_ARGS] = "vm.args",
    [SOURCE_ENVIRONMENT] = "environment", [SOURCE_COMMAND_LINE] = "command line",
};

const char *config_source_name(enum config_source source)
{
	return source_names[source];
}

const char *config_origin_text(const struct config_origin *origin)
{
	return origin->location[0] == '\0' ? source_names[origin->source] : origin->location;
}

const char *config_severity_name(enum config_severity severity)
{
	static const char *const names[] = {"note", "warning", "error"};

	return names[severity];
}

static const char *secret_at(const struct config_key *key, const struct config *c)
{
	return (const char *)&c->values + key->offset;
}

/* Hash a secret so that operators can compare it between hosts. The hash is deliberately slow, and
 * too short to confirm a guess. */
static uint16_t fingerprint(const struct config_key *key, const char *secret)
{
	uint8_t bits[2] = {0};

	(void)PKCS5_PBKDF2_HMAC(secret, (int)strlen(secret), (const uint8_t *)key->name,
	                        (int)strlen(key->name), FINGERPRINT_ROUNDS, EVP_sha256(),
	                        sizeof bits, bits);
	return (uint16_t)(bits[0] << 8 | bits[1]);
}

uint32_t config_digest_list(const char *text)
{
	uint8_t hash[EVP_MAX_MD_SIZE] = {0};
	uint32_t sum = 0;

	for (; text != NULL && *text != '\0'; text += strspn(text, ", ")) {
		(void)EVP_Digest(text, strcspn(text, ","), hash, NULL, EVP_sha256(), NULL);
		sum += 1U + (uint32_t)(hash[0] << 16 | hash[1] << 8 | hash[2]);
		text += strcspn(text, ",");
	}
	return sum;
}

uint32_t config_digest(const struct node_config *values, const char *name)
{
	const struct config_key *key = &config_keys[config_find_key(name, strlen(name))];
	const char *text = (const char *)values + key->offset;
	AUTO_BUF b = buf_with_limit(CONFIG_TEXT_MAX);

	if (key->secret)
		return text[0] == '\0' ? 0 : 1U + fingerprint(key, text);
	if (key->type != CONFIG_STRING) {
		config_format(key, values, &b);
		text = buf_text(&b);
	}
	return config_digest_list(text);
}

static void append_value(const struct config_key *key, const struct config *c, struct buf *b)
{
	if (key->secret && secret_at(key, c)[0] == '\0')
		buf_printf(b, "(not set)");
	else if (key->secret)
		buf_printf(b, "(set, fingerprint %04x)", fingerprint(key, secret_at(key, c)));
	else
		config_format(key, &c->values, b);
}

void config_print(const struct config *c, struct buf *b)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		const struct config_origin *o = &c->origins[i];
		const size_t start = b->len;
		size_t width;

		buf_printf(b, "%-*s = ", NAME_WIDTH, config_keys[i].name);
		append_value(&config_keys[i], c, b);
		width = b->len - start;
		buf_printf(b, "%*s(%s)\n", width < SOURCE_COLUMN ? (int)(SOURCE_COLUMN - width) : 1,
		           "", config_origin_text(o));
	}
}

static bool is_public_value(const struct config_key *key, const struct node_config *values)
{
	const char *text = (const char *)values + key->offset;

	switch (key->type) {
	case CONFIG_BOOL:
	case CONFIG_INT:
	case CONFIG_DURATION:
	case CONFIG_SIZE:
	case CONFIG_ENUM:
	case CONFIG_NODE:
	case CONFIG_NODES:
		return !key->secret;
	case CONFIG_STRING:
	case CONFIG_ADDRESS:
		return text[0] == '\0' || (!key->secret && key->default_value != NULL &&
		                           strcmp(text, key->default_value) == 0);
	}
	return false;
}

void config_print_public(const struct node_config *values, struct buf *b)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		buf_printf(b, "%-*s = ", NAME_WIDTH, config_keys[i].name);
		if (is_public_value(&config_keys[i], values))
			config_format(&config_keys[i], values, b);
		else
			buf_printf(b, PUBLIC_OMITTED);
		buf_u8(b, '\n');
	}
}

static int64_t int64_at(const struct config_key *key, const struct config *c)
{
	return *(const int64_t *)(const void *)((const char *)&c->values + key->offset);
}

static json_t *seeds_json(const struct config *c)
{
	json_t *list = json_array();

	for (size_t i = 0; i < c->values.n_seeds; i++)
		(void)json_array_append_new(list, json_text(c->values.seeds[i]));
	return list;
}

/* Convert a value to its natural JSON type: number, boolean, string or array of node names. */
static json_t *value_json(const struct config_key *key, const struct config *c)
{
	json_t *j = NULL;
	AUTO_BUF b = buf_with_limit(CONFIG_TEXT_MAX);

	if (key->secret)
		return json_null();
	if (key->type == CONFIG_NODES)
		return seeds_json(c);
	if (key->type == CONFIG_SIZE)
		return json_integer(int64_at(key, c));
	if (key->type == CONFIG_DURATION)
		return int64_at(key, c) % 1000 == 0 ? json_integer(int64_at(key, c) / 1000)
		                                    : json_real((double)int64_at(key, c) / 1000);
	config_format(key, &c->values, &b);
	if (buf_text(&b) != NULL)
		j = key->type == CONFIG_BOOL || key->type == CONFIG_INT
		        ? json_loadb((const char *)b.base, b.len, JSON_DECODE_ANY, NULL)
		        : json_text((const char *)b.base);
	return j;
}

void config_print_json(const struct config *c, struct buf *b)
{
	buf_printf(b, "{\"version\":1,\"values\":{");
	for (size_t i = 0; i < config_n_keys; i++) {
		const struct config_origin *o = &c->origins[i];
		json_t *j = json_pack("{s:o}", "value", value_json(&config_keys[i], c));

		if (config_keys[i].secret)
			(void)json_object_set_new(
			    j, "set", json_boolean(secret_at(&config_keys[i], c)[0] != '\0'));
		(void)json_object_set_new(j, "source", json_string(source_names[o->source]));
		(void)json_object_set_new(j, "where", json_text_or_null(o->location));
		buf_printf(b, "%s\n  \"%s\":", i == 0 ? "" : ",", config_keys[i].name);
		json_write(b, j);
	}
	buf_printf(b, "\n},\"diagnostics\":[");
	for (size_t i = 0; i < c->n_diagnostics; i++) {
		const struct config_diagnostic *d = &c->diagnostics[i];

		buf_printf(b, "%s\n  ", i == 0 ? "" : ",");
		json_write(b, json_pack("{s:s, s:o}", "severity", config_severity_name(d->severity),
		                        "text", json_text(d->text)));
	}
	buf_printf(b, "]}\n");
}

static void append_type(const struct config_key *key, struct buf *b)
{
	switch (key->type) {
	case CONFIG_BOOL:
		buf_printf(b, "true or false");
		break;
	case CONFIG_INT:
		buf_printf(b, "%lld to %lld%s%s", (long long)key->min, (long long)key->max,
		           key->unit == NULL ? "" : " ", key->unit == NULL ? "" : key->unit);
		break;
	case CONFIG_DURATION:
		buf_printf(b, "seconds, %lld to %lld, or with ms, s, m, h",
		           (long long)key->min / 1000, (long long)key->max / 1000);
		break;
	case CONFIG_SIZE:
		buf_printf(b, "bytes, %lld to %lld, or with K, M, G", (long long)key->min,
		           (long long)key->max);
		break;
	case CONFIG_STRING:
		buf_printf(b, "text");
		break;
	case CONFIG_NODE:
		buf_printf(b, "node name");
		break;
	case CONFIG_NODES:
		buf_printf(b, "node names");
		break;
	case CONFIG_ADDRESS:
		buf_printf(b, "IP address");
		break;
	case CONFIG_ENUM:
		for (size_t i = 0; key->choices[i] != NULL; i++)
			buf_printf(b, "%s%s", i == 0 ? "" : ", ", key->choices[i]);
		break;
	}
}

static void append_source_names(const struct config_key *key, const char *quote, struct buf *b)
{
	char dashed[64];

	config_snprintf(dashed, sizeof dashed, "%s", key->name);
	for (char *c = dashed; *c != '\0'; c++) {
		if (*c == '_')
			*c = '-';
	}
	if (key->env != NULL)
		buf_printf(b, "%s%s%s, ", quote, key->env, quote);
	if (key->kernel != NULL)
		buf_printf(b, "%s-kernel %s%s, ", quote, key->kernel, quote);
	if (key->flag != NULL)
		buf_printf(b, "%s%s%s, ", quote, key->flag, quote);
	if (key->type == CONFIG_NODE)
		buf_printf(b, "%s-sname%s, ", quote, quote);
	if (key->no_option)
		buf_printf(b, "%s-erlmcp %s%s", quote, key->name, quote);
	else
		buf_printf(b, "%s--%s%s", quote, dashed, quote);
}

static const char help_header[] =
    "erlmcp configuration sources, from lowest to highest precedence: built-in\n"
    "default, sys.config, vm.args, environment, command line.\n"
    "  sys.config    [{erlmcp,[{KEY,Value}]}].  also {kernel,[{PARAMETER,Value}]}\n"
    "  vm.args       -erlmcp KEY Value, and the flags named below\n"
    "  environment   the variables named below; empty values are ignored\n"
    "  command line  --KEY VALUE, with - in place of _\n\n";

void config_help(struct buf *b)
{
	buf_printf(b, "%s", help_header);
	for (size_t i = 0; i < config_n_keys; i++) {
		const struct config_key *key = &config_keys[i];

		buf_printf(b, "%s  (", key->name);
		append_type(key, b);
		buf_printf(
		    b, ")%s%s\n    ",
		    key->default_value == NULL || key->default_value[0] == '\0' ? "" : "  default ",
		    key->default_value == NULL ? "" : key->default_value);
		append_source_names(key, "", b);
		buf_u8(b, '\n');
		text_wrap(b, key->help, WRAP_COLUMNS, 4, 0);
	}
}

void config_help_json(struct buf *b)
{
	struct buf text;

	buf_printf(b, "[");
	for (size_t i = 0; i < config_n_keys; i++) {
		const struct config_key *key = &config_keys[i];

		buf_init(&text, CONFIG_TEXT_MAX);
		append_type(key, &text);
		buf_printf(b, "%s\n  ", i == 0 ? "" : ",");
		json_write(b, json_pack("{s:s, s:s?, s:s?, s:s?, s:s?, s:s?, s:b, s:s}", "name",
		                        key->name, "type", buf_text(&text), "default",
		                        key->default_value, "environment", key->env, "kernel",
		                        key->kernel, "flag", key->flag, "option", !key->no_option,
		                        "help", key->help));
		buf_close(&text);
	}
	buf_printf(b, "\n]\n");
}

static void append_common_settings(struct buf *b)
{
	static const struct {
		const char *name;
		const char *purpose;
	} common[] = {
	    {"node_name", "This node's name and host"},
	    {"seed_nodes", "The names of all members"},
	    {"cookie", "The secret that members share"},
	    {"join", "Makes a new node join an existing cluster"},
	    {"data_dir", "Where the replicated state is stored"},
	    {"http_interface", "The address for clients"},
	    {"http_port", "The port for clients"},
	    {"http_tls_cert_file", "The certificate for HTTPS"},
	    {"http_tls_key_file", "Its private key"},
	    {"http_trusted_proxies", "The addresses of your load balancers"},
	    {"dist_tls_cert_file", "The certificate for connections between nodes"},
	    {"dist_tls_key_file", "Its private key"},
	    {"dist_tls_ca_file", "The CA of the members' certificates"},
	    {"mcp_servers_file", "The MCP servers behind the gateway"},
	    {"mcp_rules_file", "Who may use which tools"},
	    {"mcp_api_keys", "Requires personal API keys"},
	    {"account_url", "The public URL; turns on the account page"},
	    {"secrets_key_file", "The key that encrypts users' tokens"},
	    {"oidc_issuer", "Your identity provider, for sign-in"},
	    {"oidc_client_id", "The gateway's client ID there"},
	    {"oidc_client_secret", "Its secret"},
	    {"oidc_allow", "Who may sign in"},
	    {"audit_log", "Where calls are recorded"},
	};

	buf_printf(b, "\n## Common settings\n\n"
	              "Most deployments set only these, and leave the others at their defaults.\n\n"
	              "| Setting | Purpose |\n|---|---|\n");
	for (size_t i = 0; i < ARRAY_LEN(common); i++)
		buf_printf(b, "| [`%s`](#%s) | %s |\n", common[i].name, common[i].name,
		           common[i].purpose);
}

void config_help_markdown(struct buf *b)
{
	buf_printf(b, "# Configuration\n\n"
	              "<!-- Generated by `erlmcp config --help --markdown`; do not edit. -->\n\n"
	              "Settings come from these sources, from lowest to highest precedence: "
	              "built-in default,\n"
	              "`sys.config`, `vm.args`, environment, command line.\n\n"
	              "- `sys.config`: `[{erlmcp,[{Key,Value}]}].`, and "
	              "`{kernel,[{Parameter,Value}]}` for kernel parameters\n"
	              "- `vm.args`: `-erlmcp Key Value`, and the flags named below\n"
	              "- environment: the variables named below; empty values are ignored\n"
	              "- command line: `--key value`, with `-` in place of `_`\n\n"
	              "`erlmcp config` prints the effective values and their sources. If a value "
	              "is invalid, startup fails\n"
	              "with exit code 78 and an error that explains the problem, where the value "
	              "was set and how to fix it.\n");
	append_common_settings(b);
	for (size_t i = 0; i < config_n_keys; i++) {
		const struct config_key *key = &config_keys[i];

		buf_printf(b, "\n## %s\n\n", key->name);
		text_wrap(b, key->help, WRAP_COLUMNS, 0, 0);
		buf_printf(b, "\n- Values: ");
		append_type(key, b);
		if (key->default_value != NULL && key->default_value[0] != '\0')
			buf_printf(b, "\n- Default: `%s`", key->default_value);
		buf_printf(b, "\n- Set by: ");
		append_source_names(key, "`", b);
		buf_u8(b, '\n');
	}
}
