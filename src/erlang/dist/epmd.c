/* EPMD protocol; see epmd.h. */
#include "erlang/dist/epmd.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cursor.h"

static enum status node_decode(struct cursor *c, struct epmd_node *ret)
{
	struct epmd_node n;
	const uint8_t *extra;
	uint16_t extra_len;

	memset(&n, 0, sizeof n);
	if (cursor_u16(c, &n.port) != ST_OK || cursor_u8(c, &n.node_type) != ST_OK ||
	    cursor_u8(c, &n.protocol) != ST_OK || cursor_u16(c, &n.highest_version) != ST_OK ||
	    cursor_u16(c, &n.lowest_version) != ST_OK ||
	    cursor_text16(c, n.name, sizeof n.name) != ST_OK)
		return ST_MALFORMED;
	if (n.name[0] == '\0')
		return ST_MALFORMED;
	if (cursor_u16(c, &extra_len) != ST_OK || cursor_bytes(c, extra_len, &extra) != ST_OK)
		return ST_MALFORMED;
	if (extra_len > sizeof n.extra)
		return ST_LIMIT;
	memcpy(n.extra, extra, extra_len);
	n.extra_len = extra_len;
	*ret = n;
	return ST_OK;
}

static void node_encode(struct buf *b, const struct epmd_node *n)
{
	buf_u16(b, n->port);
	buf_u8(b, n->node_type);
	buf_u8(b, n->protocol);
	buf_u16(b, n->highest_version);
	buf_u16(b, n->lowest_version);
	buf_text16(b, n->name);
	buf_u16(b, n->extra_len);
	buf_bytes(b, n->extra, n->extra_len);
}

/* Copy the rest of the request to ret as a NUL-terminated node name. */
static enum status decode_trailing_name(struct cursor *c, char ret[EPMD_NAME_MAX])
{
	if (c->left == 0 || memchr(c->at, 0, c->left) != NULL)
		return ST_MALFORMED;
	if (c->left >= EPMD_NAME_MAX)
		return ST_LIMIT;
	memcpy(ret, c->at, c->left);
	ret[c->left] = '\0';
	return ST_OK;
}

static enum status body_decode(struct cursor *c, struct epmd_request *ret)
{
	switch (ret->type) {
	case EPMD_ALIVE2:
		return node_decode(c, &ret->node);
	case EPMD_PORT2:
	case EPMD_STOP:
		return decode_trailing_name(c, ret->node.name);
	case EPMD_NAMES:
	case EPMD_DUMP:
	case EPMD_KILL:
		return c->left == 0 ? ST_OK : ST_MALFORMED;
	case EPMD_ALIVE2_X_RESP:
	case EPMD_ALIVE2_RESP:
	case EPMD_PORT2_RESP:
		break;
	}
	return ST_MALFORMED;
}

enum status epmd_request_decode(const uint8_t *bytes, size_t len, size_t *ret_used,
                                struct epmd_request *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct epmd_request r;
	const uint8_t *body;
	uint16_t body_len;
	uint8_t type;
	enum status st;

	if (cursor_u16(&c, &body_len) != ST_OK)
		return ST_AGAIN;
	if (body_len == 0)
		return ST_MALFORMED;
	if (body_len > EPMD_REQUEST_MAX)
		return ST_LIMIT;
	if (cursor_bytes(&c, body_len, &body) != ST_OK)
		return ST_AGAIN;
	memset(&r, 0, sizeof r);
	c = cursor_of(body, body_len);
	if (cursor_u8(&c, &type) != ST_OK)
		return ST_MALFORMED;
	r.type = (enum epmd_message_type)type;
	st = body_decode(&c, &r);
	if (st != ST_OK)
		return st;
	*ret_used = 2U + body_len;
	*ret = r;
	return ST_OK;
}

void epmd_request_encode(struct buf *b, const struct epmd_request *r)
{
	size_t name_len = strlen(r->node.name);

	switch (r->type) {
	case EPMD_ALIVE2:
		buf_u16(b, (uint16_t)(13 + name_len + r->node.extra_len));
		buf_u8(b, EPMD_ALIVE2);
		node_encode(b, &r->node);
		break;
	case EPMD_PORT2:
	case EPMD_STOP:
		buf_u16(b, (uint16_t)(1 + name_len));
		buf_u8(b, (uint8_t)r->type);
		buf_bytes(b, r->node.name, name_len);
		break;
	default:
		buf_u16(b, 1);
		buf_u8(b, (uint8_t)r->type);
		break;
	}
}

enum status epmd_alive_response_decode(const uint8_t *bytes, size_t len, uint32_t *ret_creation)
{
	struct cursor c = cursor_of(bytes, len);
	uint32_t creation;
	uint16_t creation16;
	uint8_t type;
	uint8_t result;

	if (cursor_u8(&c, &type) != ST_OK)
		return ST_AGAIN;
	if (type != EPMD_ALIVE2_X_RESP && type != EPMD_ALIVE2_RESP)
		return ST_MALFORMED;
	if (cursor_u8(&c, &result) != ST_OK)
		return ST_AGAIN;
	if (type == EPMD_ALIVE2_X_RESP) {
		if (cursor_u32(&c, &creation) != ST_OK)
			return ST_AGAIN;
	} else {
		if (cursor_u16(&c, &creation16) != ST_OK)
			return ST_AGAIN;
		creation = creation16;
	}
	if (result != 0)
		return ST_REFUSED;
	*ret_creation = creation;
	return ST_OK;
}

enum status epmd_port_response_decode(const uint8_t *bytes, size_t len, struct epmd_node *ret)
{
	struct cursor c = cursor_of(bytes, len);
	uint16_t name_len;
	uint8_t type;
	uint8_t result;

	if (cursor_u8(&c, &type) != ST_OK)
		return ST_AGAIN;
	if (type != EPMD_PORT2_RESP)
		return ST_MALFORMED;
	if (cursor_u8(&c, &result) != ST_OK)
		return ST_AGAIN;
	if (result != 0)
		return ST_NOT_FOUND;
	/* Wait until the fixed fields, the name and the extra data have all arrived. */
	if (c.left < 10)
		return ST_AGAIN;
	name_len = (uint16_t)((unsigned)c.at[8] << 8 | c.at[9]);
	if (name_len >= EPMD_NAME_MAX)
		return ST_LIMIT;
	if (c.left < 12U + name_len)
		return ST_AGAIN;
	if (c.left < 12U + name_len + ((size_t)c.at[10 + name_len] << 8 | c.at[11 + name_len]))
		return ST_AGAIN;
	return node_decode(&c, ret);
}

/* Parse one line of a NAMES response, of the form "name NAME at port PORT". */
static enum status parse_names_line(const char *line, size_t len, struct epmd_node *ret)
{
	static const char separator[] = " at port ";
	const char *name = line + 5;
	const char *port;
	char text[8];
	size_t port_len;

	if (len < 5 || memcmp(line, "name ", 5) != 0)
		return ST_MALFORMED;
	port = memmem(name, len - 5, separator, sizeof separator - 1);
	if (port == NULL || (size_t)(port - name) >= EPMD_NAME_MAX)
		return ST_MALFORMED;
	memset(ret, 0, sizeof *ret);
	memcpy(ret->name, name, (size_t)(port - name));
	port += sizeof separator - 1;
	port_len = (size_t)(line + len - port);
	if (port_len == 0 || port_len >= sizeof text)
		return ST_MALFORMED;
	memcpy(text, port, port_len);
	text[port_len] = '\0';
	ret->port = (uint16_t)strtoul(text, NULL, 10);
	return ST_OK;
}

enum status epmd_names_next(const uint8_t *bytes, size_t len, size_t *offset, struct epmd_node *ret)
{
	struct epmd_node n;
	const char *line;
	const char *end;
	enum status st;

	if (*offset == 0)
		*offset = 4; /* skip EPMD's own port number */
	if (*offset >= len)
		return ST_NOT_FOUND;
	line = (const char *)bytes + *offset;
	end = memchr(line, '\n', len - *offset);
	if (end == NULL)
		return ST_MALFORMED;
	st = parse_names_line(line, (size_t)(end - line), &n);
	if (st != ST_OK)
		return st;
	*offset += (size_t)(end - line) + 1;
	*ret = n;
	return ST_OK;
}

void epmd_server_init(struct epmd_server *s, uint16_t port, bool allow_kill)
{
	memset(s, 0, sizeof *s);
	s->port = port;
	s->allow_kill = allow_kill;
}

static struct epmd_entry *entry_by_name(struct epmd_server *s, const char *name)
{
	for (size_t i = 0; i < EPMD_ENTRIES_MAX; i++) {
		if (s->entries[i].conn != 0 && strcmp(s->entries[i].node.name, name) == 0)
			return &s->entries[i];
	}
	return NULL;
}

static struct epmd_entry *entry_by_conn(struct epmd_server *s, uint64_t conn)
{
	for (size_t i = 0; i < EPMD_ENTRIES_MAX; i++) {
		if (s->entries[i].conn == conn)
			return &s->entries[i];
	}
	return NULL;
}

/* Append the response to a registration: ALIVE2_X_RESP if the node supports distribution version 6,
 * otherwise the older ALIVE2_RESP. */
static void encode_alive_response(struct buf *out, const struct epmd_node *n, bool ok,
                                  uint32_t creation)
{
	bool extended = n->highest_version >= DIST_VERSION_HIGH;

	buf_u8(out, extended ? EPMD_ALIVE2_X_RESP : EPMD_ALIVE2_RESP);
	buf_u8(out, ok ? 0 : 1);
	if (extended)
		buf_u32(out, creation);
	else
		buf_u16(out, (uint16_t)(creation % 3 + 1));
}

static enum status handle_register(struct epmd_server *s, const struct epmd_caller *caller,
                                   const struct epmd_node *n, struct buf *out,
                                   enum epmd_action *ret)
{
	struct epmd_entry *e;

	if (!caller->local || entry_by_conn(s, caller->conn) != NULL)
		return ST_REFUSED;
	e = entry_by_name(s, n->name) == NULL ? entry_by_conn(s, 0) : NULL;
	if (e == NULL) {
		encode_alive_response(out, n, false, 99);
		*ret = EPMD_ACTION_CLOSE;
		return ST_OK;
	}
	e->conn = caller->conn;
	e->node = *n;
	/* Creation numbers 0 to 3 belong to nodes older than distribution version 6. */
	encode_alive_response(out, n, true, caller->creation < 4 ? 4 : caller->creation);
	*ret = EPMD_ACTION_KEEP_OPEN;
	return ST_OK;
}

static void handle_port_lookup(struct epmd_server *s, const char *name, struct buf *out)
{
	const struct epmd_entry *e = entry_by_name(s, name);

	buf_u8(out, EPMD_PORT2_RESP);
	buf_u8(out, e == NULL ? 1 : 0);
	if (e != NULL)
		node_encode(out, &e->node);
}

static void handle_list(const struct epmd_server *s, bool dump, struct buf *out)
{
	buf_u32(out, s->port);
	for (size_t i = 0; i < EPMD_ENTRIES_MAX; i++) {
		const struct epmd_entry *e = &s->entries[i];

		if (e->conn == 0)
			continue;
		if (dump)
			buf_printf(out, "active name     <%s> at port %u, fd = %llu\n",
			           e->node.name, e->node.port, (unsigned long long)e->conn);
		else
			buf_printf(out, "name %s at port %u\n", e->node.name, e->node.port);
	}
}

static enum epmd_action handle_kill(struct epmd_server *s, const struct epmd_caller *caller,
                                    struct buf *out)
{
	bool allowed = s->allow_kill && caller->local && epmd_server_name_count(s) == 0;

	buf_bytes(out, allowed ? "OK" : "NO", 2);
	return allowed ? EPMD_ACTION_QUIT : EPMD_ACTION_CLOSE;
}

/* Handle a STOP request without unregistering the name. Only closing the owning connection removes
 * a registration. */
static void handle_stop(struct epmd_server *s, const char *name, struct buf *out)
{
	if (entry_by_name(s, name) == NULL)
		buf_bytes(out, "NOEXIST", 7);
}

enum status epmd_server_handle_request(struct epmd_server *s, const struct epmd_caller *caller,
                                       const struct epmd_request *request, struct buf *out,
                                       enum epmd_action *ret)
{
	assert(caller->conn != 0);
	switch (request->type) {
	case EPMD_ALIVE2:
		return handle_register(s, caller, &request->node, out, ret);
	case EPMD_PORT2:
		handle_port_lookup(s, request->node.name, out);
		break;
	case EPMD_NAMES:
		handle_list(s, false, out);
		break;
	case EPMD_DUMP:
		handle_list(s, true, out);
		break;
	case EPMD_KILL:
		*ret = handle_kill(s, caller, out);
		return ST_OK;
	case EPMD_STOP:
		handle_stop(s, request->node.name, out);
		break;
	default:
		return ST_MALFORMED;
	}
	*ret = EPMD_ACTION_CLOSE;
	return ST_OK;
}

void epmd_server_on_disconnect(struct epmd_server *s, uint64_t conn)
{
	struct epmd_entry *e;

	assert(conn != 0);
	e = entry_by_conn(s, conn);
	if (e != NULL)
		memset(e, 0, sizeof *e);
}

size_t epmd_server_name_count(const struct epmd_server *s)
{
	size_t n = 0;

	for (size_t i = 0; i < EPMD_ENTRIES_MAX; i++)
		n += s->entries[i].conn != 0;
	return n;
}
