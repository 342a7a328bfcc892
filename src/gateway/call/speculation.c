/* Speculative execution: a read-only call starts while a quorum is still confirming its session, so
 * the latency is the longer of the two rather than their sum (doc/decisions/0017-gateway.md).
 *
 * Until then, the call has no subscriber and no journal. Its notifications, input requests and
 * response are buffered. */
#include "gateway/call/call.h"

static bool may_begin(const struct offer *offer, const json_t *root)
{
	json_t *arguments = json_object_get(json_object_get(root, "params"), "arguments");
	char why[SCHEMA_WHY_MAX];

	if (offer == NULL || offer->kind != OFFER_TOOL || !offer->read_only ||
	    offer->provider->memory == NULL || offer->provider->memory->common ||
	    offer->provider->memory->per_user)
		return false;
	return offer->input == NULL ||
	       (arguments != NULL && schema_check(offer->input, arguments, why));
}

struct speculation speculation_begin(struct mcp *m, const struct session_id *session,
                                     const char *principal, json_t *root)
{
	struct placement_of of = {.session.id = *session};
	struct speculation s = {.exchange = NULL};
	const struct offer *offer;
	struct rpc_message message;
	const char *why;
	int code;

	if (rpc_read(root, &message, &why) != ST_OK || message.kind != RPC_REQUEST)
		return s;
	offer = mcp_offer(m, root, &code, &why);
	if (!may_begin(offer, root))
		return s;
	of.provider = offer->provider;
	of.owner = mcp_owner(of.provider, &of.session, 0);
	s.epoch = placement_epoch(m, &of, principal);
	if (s.epoch == 0 || !of.provider->memory->is_warm(offer->provider, &of.owner))
		return s;
	s.exchange = exchange_new(m, &of.session);
	if (s.exchange == NULL)
		return s;
	exchange_enter(s.exchange); /* released when confirmed or discarded */
	s.exchange->speculative = true;
	s.exchange->request = json_incref(root);
	s.exchange->id = json_object_get(root, "id");
	exchange_work(s.exchange, offer);
	return s;
}

void speculation_drop(struct speculation *s)
{
	if (s->exchange != NULL)
		exchange_exit(s->exchange); /* cancels the call if it has no subscriber */
	s->exchange = NULL;
}

static void ask_now(struct exchange *x)
{
	const call_answered_cb answered = x->answered;
	json_t *questions = x->asking;

	x->answered = NULL;
	x->asking = NULL;
	call_ask(&x->call, questions, answered);
}

bool speculation_confirm(struct speculation *s, struct response *r,
                         const struct mcp_session *session, const struct port_session *read)
{
	struct exchange *x = s->exchange;

	if (x == NULL || placement_known_epoch(*read, x->call.offer->provider) != s->epoch ||
	    exchange_subscribe(x, r) == NULL) {
		speculation_drop(s);
		return false;
	}
	x->speculative = false;
	retained_charge(&x->retained, x->mcp, x->request);
	x->session = *session;
	x->owner = r->owner;
	queue_push(&x->mcp->held, &x->link);
	exchange_hold(x);
	exchange_say_kept(x);
	if (x->answered != NULL)
		ask_now(x);
	else if (x->ended && x->state == EXCHANGE_HELD)
		exchange_tell_end(x, 0, buf_view(&x->response));
	speculation_drop(s); /* the subscriber now keeps the call alive */
	return true;
}
