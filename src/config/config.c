#include "config/config.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/config_internal.h"
#include "lib/base/array.h"
#include "replication/cluster/remedies.h"
#include "replication/store/store.h"

static bool name_matches(const char *known, const char *name, size_t len)
{
	size_t i = 0;

	while (i < len && (known[i] == name[i] || (known[i] == '_' && name[i] == '-')))
		i++;
	return i == len && known[i] == '\0';
}

int config_find_key(const char *name, size_t len)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		if (name_matches(config_keys[i].name, name, len))
			return (int)i;
	}
	return -1;
}

int config_find_env(const char *name)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		if (config_keys[i].env != NULL && strcmp(config_keys[i].env, name) == 0)
			return (int)i;
	}
	return -1;
}

static void report_invalid_value(struct config *c, const struct config_key *key,
                                 const char *location, const char *text, const char *reason)
{
	if (key->secret)
		config_report(c, DIAGNOSTIC_ERROR, "%s (%s): %s", key->name, location, reason);
	else
		config_report(c, DIAGNOSTIC_ERROR, "%s = \"%.128s\" (%s): %s", key->name, text,
		              location, reason);
	if (key->default_value != NULL && key->default_value[0] != '\0')
		config_report_fix(c, "correct it, or remove it for the default %s",
		                  key->default_value);
	else
		config_report_fix(c, "correct it, or remove it for the default");
}

static void set_origin(struct config *c, size_t k, enum config_source source, const char *location)
{
	c->origins[k].source = source;
	config_snprintf(c->origins[k].location, sizeof c->origins[k].location, "%s", location);
}

void config_set(struct config *c, size_t k, enum config_source source, const char *location,
                const char *text)
{
	char reason[256];

	assert(k < config_n_keys);
	if (source < c->origins[k].source)
		return;
	if (config_parse(&config_keys[k], text, &c->values, reason, sizeof reason) == ST_OK)
		set_origin(c, k, source, location);
	else
		report_invalid_value(c, &config_keys[k], location, text, reason);
}

static void set_defaults(struct config *c)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		char reason[256];
		enum status st = ST_OK;

		if (config_keys[i].default_value != NULL)
			st = config_parse(&config_keys[i], config_keys[i].default_value, &c->values,
			                  reason, sizeof reason);
		assert(st == ST_OK); /* built-in defaults must be valid */
	}
}

static enum config_source field_source(const struct config *c, const void *field)
{
	const size_t offset = (size_t)((const char *)field - (const char *)&c->values);

	for (size_t i = 0; i < config_n_keys; i++) {
		if (config_keys[i].offset == offset)
			return c->origins[i].source;
	}
	assert(false && "every field has a key");
	return SOURCE_DEFAULT;
}

static void mark_derived(struct config *c, const void *field, const char *location)
{
	const size_t offset = (size_t)((const char *)field - (const char *)&c->values);

	for (size_t i = 0; i < config_n_keys; i++) {
		if (config_keys[i].offset == offset)
			set_origin(c, i, SOURCE_DERIVED, location);
	}
}

/* Return whether there are seeds, and none of them is on 127.0.0.1. */
static bool has_only_remote_seeds(const struct node_config *v)
{
	for (size_t i = 0; i < v->n_seeds; i++) {
		const char *host = strchr(v->seeds[i], '@');

		if (host != NULL && strcmp(host, "@127.0.0.1") == 0)
			return false;
	}
	return v->n_seeds > 0;
}

/* Append the host to a node name that lacks one, or derive the default name. */
static void resolve_node_name(const struct config_input *in, struct config *c)
{
	struct node_config *v = &c->values;
	char host[NODE_NAME_MAX] = "127.0.0.1";
	char name[NODE_NAME_MAX * 2];
	char address[CONFIG_ADDRESS_MAX];
	const char *reason;

	if (strchr(v->node_name, '@') == NULL) {
		/* A member that starts while it is disconnected must keep its name. */
		if (in->host->hostname(in->host->arg, host, sizeof host) != ST_OK ||
		    (!has_only_remote_seeds(v) &&
		     !in->host->resolve(in->host->arg, host, address, sizeof address)))
			config_snprintf(host, sizeof host, "127.0.0.1");
		config_snprintf(name, sizeof name, "%s@%s",
		                v->node_name[0] == '\0' ? "erlmcp" : v->node_name, host);
		if (v->node_name[0] == '\0')
			mark_derived(c, v->node_name, "this machine's name");
		if (config_is_node_name(name, &reason)) {
			memcpy(v->node_name, name, strlen(name) + 1);
		} else {
			config_report(c, DIAGNOSTIC_ERROR,
			              "node_name = \"%s\", derived from the host name, %s", name,
			              reason);
			config_report_fix(c, "set ERLMCP_NODE_NAME");
		}
	}
	v->short_names =
	    strchr(v->node_name, '@') != NULL && strpbrk(strchr(v->node_name, '@'), ".:") == NULL;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(a, b);
}

static void resolve_members(struct config *c)
{
	struct node_config *v = &c->values;
	bool includes_self = false;

	v->quorum_size_is_default = field_source(c, &v->quorum_size) == SOURCE_DEFAULT;
	v->standalone = v->n_seeds == 0 && v->quorum_size_is_default;
	v->n_expected = v->n_seeds;
	memcpy(v->expected, v->seeds, sizeof v->seeds);
	for (size_t i = 0; i < v->n_seeds; i++)
		includes_self = includes_self || strcmp(v->seeds[i], v->node_name) == 0;
	if (!includes_self && v->n_seeds == MEMBERS_MAX) {
		config_report(c, DIAGNOSTIC_ERROR,
		              "seed_nodes lists %d nodes besides this one (%s), but a cluster has "
		              "at most %d members",
		              MEMBERS_MAX, v->node_name, MEMBERS_MAX);
		config_report_fix(c, "remove one");
		return;
	}
	if (!includes_self)
		memcpy(v->expected[v->n_expected++], v->node_name, sizeof v->node_name);
	qsort(v->expected, v->n_expected, sizeof v->expected[0], compare_names);
	if (!v->standalone)
		return;
	v->quorum_size = 1;
	mark_derived(c, &v->quorum_size, "single-node cluster");
	config_report(
	    c, DIAGNOSTIC_NOTE,
	    "neither seed_nodes nor quorum_size is set: %s runs as a single-node cluster, without "
	    "fault tolerance. To grow it, start the new nodes with all names in ERLMCP_SEED_NODES "
	    "and ERLMCP_JOIN=voter, then restart this node with those seeds",
	    v->node_name);
}

bool config_quorum_warning(const struct node_config *v, char *ret, size_t cap)
{
	const size_t majority = v->n_expected / 2 + 1;
	const size_t configured_majority = v->quorum_size / 2 + 1;
	const char *consequence = "a majority of the actual members is still required";

	/* A joining node needs only one seed to contact, so its seed list may be incomplete. */
	if (v->standalone || v->quorum_size == v->n_expected || v->join != 0)
		return false;
	if (configured_majority > v->n_expected)
		consequence = "this node can never reach a quorum of that size and will not serve";
	else if (configured_majority > majority)
		consequence = "this node may fence itself even when it is in a majority";
	if (v->n_expected == 1)
		config_snprintf(
		    ret, cap,
		    "ERLMCP_QUORUM_SIZE is %u, but 1 member is expected: %s. " REMEDY_ONE_MEMBER,
		    v->quorum_size, consequence);
	else
		config_snprintf(
		    ret, cap,
		    "ERLMCP_QUORUM_SIZE is %u, but %zu members are expected: %s. "
		    "Correct ERLMCP_SEED_NODES, or for a new cluster set ERLMCP_QUORUM_SIZE to %zu "
		    "on every node (RB-008, False Positive)",
		    v->quorum_size, v->n_expected, consequence, v->n_expected);
	return true;
}

static void resolve_path(const struct config_input *in, struct config *c, char *field,
                         const char *leaf)
{
	char cwd[CONFIG_PATH_MAX];
	char path[CONFIG_PATH_MAX * 2 + 16];
	const char *given = field[0] == '\0' ? leaf : field;

	if (given[0] == '/')
		return;
	if (field[0] == '\0' && in->root != NULL) {
		config_snprintf(path, sizeof path, "%s/%s", in->root, leaf);
		mark_derived(c, field, "the release");
	} else if (getcwd(cwd, sizeof cwd) != NULL) {
		config_snprintf(path, sizeof path, "%s/%s", cwd, given);
		if (field[0] == '\0')
			mark_derived(c, field, "the working directory");
	} else {
		config_snprintf(path, sizeof path, "%s", given);
	}
	if (strlen(path) >= CONFIG_PATH_MAX)
		config_report(c, DIAGNOSTIC_ERROR, "%s: \"%.128s...\" is longer than %d bytes",
		              leaf, path, CONFIG_PATH_MAX - 1);
	else
		memcpy(field, path, strlen(path) + 1);
}

/* The address that replaces it is not chosen here, because it can change (lib/net/own_address.h).
 */
static void check_dist_interface(const struct config_input *in, struct config *c)
{
	const char *given = c->values.dist_interface;

	if (given[0] != '\0' && !in->host->is_local(in->host->arg, given))
		config_report(
		    c, DIAGNOSTIC_WARNING,
		    "dist_interface %s (inet_dist_use_interface) is not an address of this "
		    "machine, so the node listens on its own address, and follows it when it "
		    "changes. Remedy: set it to that address, or remove it to listen on all",
		    given);
}

/* If only one end of the port range is set, and the default of the other is on its wrong side, the
 * range is that one port. */
static void resolve_listen_range(struct config *c)
{
	struct node_config *v = &c->values;

	if (v->dist_listen_min <= v->dist_listen_max)
		return;
	if (field_source(c, &v->dist_listen_max) == SOURCE_DEFAULT) {
		v->dist_listen_max = v->dist_listen_min;
		mark_derived(c, &v->dist_listen_max, "derived from dist_listen_min");
	} else if (field_source(c, &v->dist_listen_min) == SOURCE_DEFAULT) {
		v->dist_listen_min = v->dist_listen_max;
		mark_derived(c, &v->dist_listen_min, "derived from dist_listen_max");
	}
}

struct constraint {
	bool violated;
	const char *message;
};

/* Check the constraints that involve more than one setting. */
static void check_constraints(struct config *c)
{
	const struct node_config *v = &c->values;
	const bool dist_tls = v->dist_tls_cert_file[0] != '\0';
	const struct constraint rules[] = {
	    {(v->http_tls_cert_file[0] != '\0') != (v->http_tls_key_file[0] != '\0'),
	     "HTTPS needs both http_tls_cert_file and http_tls_key_file: set the missing one"},
	    {dist_tls != (v->dist_tls_key_file[0] != '\0') ||
	         dist_tls != (v->dist_tls_ca_file[0] != '\0'),
	     "TLS between nodes needs dist_tls_cert_file, dist_tls_key_file and dist_tls_ca_file: "
	     "set all three"},
	    {v->dist_listen_min > v->dist_listen_max,
	     "dist_listen_min is above dist_listen_max: swap them"},
	    {state_version_is_too_old(v->state_version_max),
	     "state_version_max is too old for this release: first " STATE_VERSION_TOO_OLD_FIX},
	    {v->state_version_max > state_version_newest,
	     "state_version_max is above the newest version that this release supports: remove the "
	     "setting or upgrade erlmcp"},
	};

	for (size_t i = 0; i < ARRAY_LEN(rules); i++) {
		if (rules[i].violated)
			config_report(c, DIAGNOSTIC_ERROR, "%s", rules[i].message);
	}
}

static enum status read_sources(const struct config_input *in, struct config *c)
{
	enum status st;

	st = config_from_sys_config(in, c);
	if (st != ST_OK)
		return st;
	st = config_from_vm_args(in, c);
	if (st != ST_OK)
		return st;
	config_from_environment(in, c);
	config_from_options(in, c);
	return ST_OK;
}

enum status config_load(const struct config_input *in, struct config *ret)
{
	enum status st;

	assert(in->host != NULL);
	memset(ret, 0, sizeof *ret);
	set_defaults(ret);
	st = read_sources(in, ret);
	if (st != ST_OK)
		return st;
	resolve_node_name(in, ret);
	resolve_members(ret);
	resolve_path(in, ret, ret->values.data_dir, "data");
	resolve_path(in, ret, ret->values.log_dir, "log");
	if (ret->values.upstream_home_dir[0] == '\0')
		config_snprintf(ret->values.upstream_home_dir, CONFIG_PATH_MAX, "%s/homes",
		                ret->values.data_dir);
	if (in->root != NULL)
		config_snprintf(ret->values.root_dir, CONFIG_PATH_MAX, "%s", in->root);
	check_dist_interface(in, ret);
	resolve_listen_range(ret);
	config_resolve_timing(ret);
	check_constraints(ret);
	config_check_sections(ret);
	if (ret->values.http_port == 0 && ret->values.mcp_servers_file[0] != '\0')
		config_report(ret, DIAGNOSTIC_WARNING,
		              "mcp_servers_file has no effect, because http_port is 0");
	if (ret->values.cookie[0] == '\0' && ret->n_errors == 0)
		config_load_cookie(in, ret);
	config_check_cookie(ret);
	return ret->n_errors == 0 ? ST_OK : ST_INVALID;
}

void config_close(struct config *c)
{
	for (size_t i = 0; i < c->n_diagnostics; i++) {
		error_clear(&c->diagnostics[i].error);
		free(c->diagnostics[i].file);
		free(c->diagnostics[i].text);
	}
	explicit_bzero(c->values.cookie, sizeof c->values.cookie);
	explicit_bzero(c->values.previous_cookie, sizeof c->values.previous_cookie);
	c->n_diagnostics = 0;
}
