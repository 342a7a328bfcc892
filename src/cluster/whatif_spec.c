/* Parser for `erlmcp-admin whatif` failure scenarios: "a,b|c", "a>b" and "-c". */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cluster/whatif.h"

enum { NO_MEMBER = -1, ALL_OTHERS = -2, NO_SIDE = -1 };

struct scenario_parser {
	const struct whatif_input *input;
	struct whatif_faults *faults;
	char *error;
	bool ok;
};

static void set_error(struct scenario_parser *s, const char *fmt, ...) PRINTF(2, 3);

/* Record a parse error. Only the first one is kept. */
static void set_error(struct scenario_parser *s, const char *fmt, ...)
{
	va_list args;

	if (!s->ok)
		return;
	s->ok = false;
	va_start(args, fmt);
	(void)vsnprintf(s->error, WHATIF_TEXT_MAX, fmt, args);
	va_end(args);
}

static void append_member_names(struct scenario_parser *s)
{
	size_t len = strlen(s->error);

	for (size_t i = 0; i < s->input->n && len < WHATIF_TEXT_MAX; i++) {
		(void)snprintf(s->error + len, WHATIF_TEXT_MAX - len, "%s%.100s",
		               i == 0 ? "; members are: " : ", ", s->input->members[i].name);
		len = strlen(s->error);
	}
}

static void set_name_error(struct scenario_parser *s, const char *problem, const char *token,
                           size_t len)
{
	if (!s->ok)
		return;
	set_error(s, "\"%.*s\" %s", (int)(len < NODE_NAME_MAX ? len : NODE_NAME_MAX), token,
	          problem);
	append_member_names(s);
}

/* Score how well a token matches a node name: 4 for the full name, 3 for the part before or after
 * the @, 2 for leading labels of the host name, 1 for any other prefix of it, and 0 for no
 * match. */
static int match_score(const char *name, const char *token, size_t len)
{
	const char *host = strchr(name, '@');

	if (strlen(name) == len && strncmp(name, token, len) == 0)
		return 4;
	if (host == NULL)
		return 0;
	if ((size_t)(host - name) == len && strncmp(name, token, len) == 0)
		return 3;
	if (strncmp(host + 1, token, len) != 0)
		return 0;
	return host[1 + len] == '\0' ? 3 : host[1 + len] == '.' ? 2 : 1;
}

/* Return the index of the member that a token names, or ALL_OTHERS for "*". Records an error and
 * returns NO_MEMBER if there is no unique match. */
static int resolve_member(struct scenario_parser *s, const char *token, size_t len)
{
	int best = 0;
	int index = NO_MEMBER;
	bool ambiguous = false;

	if (len == 1 && token[0] == '*')
		return ALL_OTHERS;
	for (size_t i = 0; i < s->input->n && len > 0; i++) {
		const int score = match_score(s->input->members[i].name, token, len);

		if (score == 0 || score < best)
			continue;
		ambiguous = score == best;
		best = score;
		index = (int)i;
	}
	if (index != NO_MEMBER && !ambiguous)
		return index;
	if (len == 0)
		set_error(s, "a name is missing");
	else
		set_name_error(s, ambiguous ? "matches several members" : "is not a member", token,
		               len);
	return NO_MEMBER;
}

static void parse_crash(struct scenario_parser *s, const char *token, size_t len)
{
	const int index = resolve_member(s, token, len);

	if (index >= 0)
		s->faults->dead[index] = true;
	else if (index == ALL_OTHERS)
		set_error(s, "\"-*\" is not supported: name each member that crashes");
}

/* Parse a one-way block, "a>b". */
static void parse_block(struct scenario_parser *s, const char *token, size_t len)
{
	const char *arrow = memchr(token, '>', len);
	const int from = resolve_member(s, token, (size_t)(arrow - token));
	const int to = resolve_member(s, arrow + 1, len - (size_t)(arrow + 1 - token));

	if (from == NO_MEMBER || to == NO_MEMBER)
		return;
	for (int i = 0; i < (int)s->input->n; i++) {
		for (int j = 0; j < (int)s->input->n; j++) {
			if (i != j && (from == i || (from == ALL_OTHERS && i != to)) &&
			    (to == j || (to == ALL_OTHERS && j != from)))
				s->faults->blocked[i][j] = true;
		}
	}
}

static void apply_partition(struct scenario_parser *s, const int side[MEMBERS_MAX])
{
	for (size_t i = 0; i < s->input->n; i++) {
		if (side[i] == NO_SIDE && !s->faults->dead[i]) {
			set_error(s,
			          "%.100s is not on any side of the partition: add it, or end the "
			          "last side with \"*\" for all others",
			          s->input->members[i].name);
			return;
		}
		for (size_t j = 0; j < s->input->n; j++)
			s->faults->blocked[i][j] |=
			    side[i] != side[j] && side[i] != NO_SIDE && side[j] != NO_SIDE;
	}
}

/* Parse a partition, such as "a,b|c". */
static void parse_partition(struct scenario_parser *s, const char *text, size_t len)
{
	int side[MEMBERS_MAX];
	int wildcard_side = NO_SIDE;
	int current_side = 0;

	memset(side, 0xff, sizeof side);
	for (size_t pos = 0; pos <= len && s->ok;) {
		size_t n = 0;
		int member;

		while (pos + n < len && text[pos + n] != ',' && text[pos + n] != '|')
			n++;
		if (n > 0 && text[pos] == '-') {
			parse_crash(s, text + pos + 1, n - 1);
		} else {
			member = resolve_member(s, text + pos, n);
			if (member == ALL_OTHERS)
				wildcard_side = current_side;
			else if (member >= 0 && side[member] != NO_SIDE &&
			         side[member] != current_side)
				set_error(s, "%.100s is on two sides of the partition",
				          s->input->members[member].name);
			else if (member >= 0)
				side[member] = current_side;
		}
		current_side += pos + n < len && text[pos + n] == '|';
		pos += n + 1;
	}
	for (size_t i = 0; i < s->input->n && wildcard_side != NO_SIDE; i++)
		side[i] = side[i] == NO_SIDE ? wildcard_side : side[i];
	if (s->ok)
		apply_partition(s, side);
}

/* Parse a comma-separated list of one-way blocks and crashes, such as "a>b,-c". */
static void parse_fault_list(struct scenario_parser *s, const char *text, size_t len)
{
	for (size_t pos = 0; pos <= len && s->ok;) {
		size_t n = 0;

		while (pos + n < len && text[pos + n] != ',')
			n++;
		if (n > 0 && text[pos] == '-')
			parse_crash(s, text + pos + 1, n - 1);
		else if (memchr(text + pos, '>', n) != NULL)
			parse_block(s, text + pos, n);
		else
			set_error(s,
			          "invalid scenario \"%.*s\": use a,b|c (partition), a>b (one-way "
			          "block) or -c (crash)",
			          (int)(len < 200 ? len : 200), text);
		pos += n + 1;
	}
}

enum status whatif_parse(const struct whatif_input *input, const char *text,
                         struct whatif_faults *ret, char error[WHATIF_TEXT_MAX])
{
	struct whatif_faults faults = {{false}, {{false}}};
	struct scenario_parser s = {.input = input, .faults = &faults, .error = error, .ok = true};
	size_t clauses = 0;

	while (s.ok) {
		size_t n;

		text += strspn(text, " ;\t\n");
		n = strcspn(text, " ;\t\n");
		if (n == 0)
			break;
		if (memchr(text, '|', n) != NULL)
			parse_partition(&s, text, n);
		else
			parse_fault_list(&s, text, n);
		clauses++;
		text += n;
	}
	if (clauses == 0)
		set_error(
		    &s, "empty scenario: use a,b|c (partition), a>b (one-way block) or -c (crash)");
	if (!s.ok)
		return ST_INVALID;
	*ret = faults;
	return ST_OK;
}
