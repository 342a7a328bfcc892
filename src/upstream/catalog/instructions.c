#include "upstream/catalog/instructions.h"

#include "lib/base/json_text.h"
#include "upstream/catalog/catalog.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/pins.h"
#include "upstream/core/state.h"

json_t *upstream_sent_instructions(const struct upstream *up, enum mcp_generation generation)
{
	if (up->config->overrides_instructions)
		return NULL;
	return json_object_get(upstream_handshake_for(&up->provider, generation), "instructions");
}

const char *upstream_instructions_home(const struct upstream *up, enum mcp_generation generation)
{
	return json_opt_str(upstream_handshake_for(&up->provider, generation), "home");
}

static bool are_withheld(const struct upstream_config *config, const json_t *text, const char *home)
{
	struct pin_digest digest;

	if (!config->enforces_pins)
		return false;
	digest = pins_effective_digest(config->pins, PIN_INSTRUCTIONS, text, home);
	return !json_has_str(pins_find(config->pins, PIN_INSTRUCTIONS, NULL), digest.text);
}

json_t *upstream_instructions(const struct provider *provider, enum mcp_generation generation)
{
	const struct upstream *up = (const struct upstream *)provider;
	json_t *text = upstream_sent_instructions(up, generation);

	if (text == NULL)
		text = up->config->instructions;
	else if (are_withheld(up->config, text, upstream_instructions_home(up, generation)))
		return NULL;
	return json_string_length(text) > 0 ? text : NULL;
}

json_t *upstream_server_info(const struct provider *provider, enum mcp_generation generation)
{
	const struct upstream *up = (const struct upstream *)provider;
	json_t *info = json_object_get(upstream_handshake_for(provider, generation), "serverInfo");

	if (!up->config->enforces_pins)
		return json_incref(info);
	return json_pack("{s:O, s:O}", "name", json_object_get(info, "name"), "version",
	                 json_object_get(info, "version"));
}

void upstream_set_append_instructions(const struct upstream_set *set, const char *endpoint,
                                      bool (*is_visible)(const void *arg, const char *name),
                                      const void *arg, struct buf *b)
{
	const json_t *tool_set =
	    endpoint == NULL ? NULL : json_object_get(set->file->tool_sets, endpoint);
	const char *replacement = json_opt_str(tool_set, "instructions");
	unsigned n = b->len > 0;

	QUEUE_EACH (struct upstream, upstream, &set->upstreams, link)
		n += upstream_serves_endpoint(upstream, endpoint);
	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		const char *text =
		    json_string_value(upstream_instructions(&up->provider, MCP_GENERATION_SESSION));
		const char *prefix = upstream_endpoint_prefix(up, endpoint);

		if ((text == NULL && replacement == NULL) ||
		    !upstream_serves_endpoint(up, endpoint) || !is_visible(arg, up->config->name))
			continue;
		if (replacement != NULL) {
			buf_printf(b, "%s", replacement);
			return;
		}
		buf_printf(b, "%s", b->len > 0 ? "\n\n" : "");
		if (n > 1 && prefix[0] != '\0')
			buf_printf(b, "About \"%s\", whose tools begin with \"%s\":\n",
			           up->config->name, prefix);
		else if (n > 1)
			buf_printf(b, "About \"%s\":\n", up->config->name);
		buf_printf(b, "%s", text);
	}
}
