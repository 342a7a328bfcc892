/* What the session handlers share: arguments in, commands and queries
 * through the core, answers and refusals out.
 *
 * Options are a map, every key optional. Names and keys are text (atom, binary or string) and
 * come back as binaries; values are any terms, kept in external term format.
 *
 * Whatever returns a bool here has ended the call when it returns false. */
#ifndef API_STATE_H
#define API_STATE_H

#include "api/api.h"
#include "store/command.h"
#include "store/store.h"

/* The i-th argument as the id of the call's object. */
bool state_take_id(struct api_call *call, unsigned i);
/* A new, random one. */
void state_new_id(struct api_call *call);
const struct term *state_id_term(struct arena *a, const struct session_id *id);

/* The i-th argument as options; NULL: the function has no such argument. */
bool state_take_options(struct api_call *call, unsigned i, const struct term **ret);

/* request_id of a create's options: 128 random bits as 32 hexadecimal digits, a UUID with its
 * dashes, too. */
bool state_take_create_id(struct api_call *call, const struct term *options);
/* sequence or request_id, epoch and principal of the options: what every other command may have. */
bool state_take_head(struct api_call *call, const struct term *options);

/* One option; *ret is untouched when it is not there. */
bool state_take_number(struct api_call *call, const struct term *options, const char *name,
                       uint64_t *ret);
bool state_take_text(struct api_call *call, const struct term *options, const char *name,
                     struct bytes_view *ret);
/* Any term, as external term format; too long: refused as this limit. */
bool state_take_value(struct api_call *call, const struct term *options, const char *name,
                      enum store_result limit, struct bytes_view *ret);

/* The same of a term. */
bool state_number(struct api_call *call, const struct term *t, uint64_t *ret);
bool state_text(struct api_call *call, const struct term *t, struct bytes_view *ret);
bool state_value(struct api_call *call, const struct term *t, enum store_result limit,
                 struct bytes_view *ret);

/* The call's write, to be handed to a function of replica/state.h. wrote makes the reply when it
 * took effect; NULL: ok. */
struct state_call *state_begin(struct api_call *call, api_wrote wrote);

/* End the call as its write ended. */
void state_finish(struct state_call *write, enum status st, const struct store_answer *answer);
/* End it with {error, {Name, Text}}; with why the node could not serve it. */
void state_refuse(struct api_call *call, const char *name, const char *text);
void state_refuse_status(struct api_call *call, enum status st);

/* Replies of writes: {ok, Revision}, {ok, Epoch}, {ok, Detail}, {ok, Id}. */
const struct term *state_wrote_revision(struct api_call *call, const struct store_answer *answer);
const struct term *state_wrote_epoch(struct api_call *call, const struct store_answer *answer);
const struct term *state_wrote_detail(struct api_call *call, const struct store_answer *answer);
const struct term *state_wrote_id(struct api_call *call, const struct store_answer *answer);

/* Ask the state, confirmed; query makes the reply, NULL: out of memory. */
void state_query(struct api_call *call, api_query query);

/* Terms for replies. */
const struct term *state_ok(struct arena *a, const struct term *value);
const struct term *state_error(struct arena *a, const char *name);
const struct term *state_number_term(struct arena *a, uint64_t v);
const struct term *state_bytes_term(struct arena *a, const struct bytes_view *bytes);
/* What was stored as a term; another client's bytes show as a binary, nothing as undefined. */
const struct term *state_value_term(struct arena *a, const struct bytes_view *bytes);

/* A map that is being made: field by field. */
enum { STATE_FIELDS = 16 };
struct state_map {
	struct arena *arena;
	const struct term *keys[STATE_FIELDS];
	const struct term *values[STATE_FIELDS];
	size_t n;
};
void state_field(struct state_map *m, const char *name, const struct term *value);
const struct term *state_map(const struct state_map *m);

#endif
