/* A scope ends with its block, so a forgotten one causes a crash without a suspect instead of
 * blaming whoever came before. It copies its names, because the request may be freed while it is
 * open. */
#include "lib/base/input_source.h"

#include <stdatomic.h>
#include <string.h>

/* These are not on the stack, which the defect may overwrite. */
static thread_local struct suspect scopes[INPUT_SCOPES_MAX];
static thread_local volatile unsigned depth;

static void copy_string(char *to, size_t cap, const char *text)
{
	const size_t len = text == NULL ? 0 : strnlen(text, cap - 1);

	if (len > 0)
		memcpy(to, text, len);
	to[len] = '\0';
}

void suspect_init(struct suspect *ret, struct input_source source)
{
	copy_string(ret->user, sizeof ret->user, source.user);
	copy_string(ret->upstream, sizeof ret->upstream, source.upstream);
	copy_string(ret->address, sizeof ret->address, source.address);
	copy_string(ret->request_id, sizeof ret->request_id, source.request_id);
	ret->method = source.method;
	ret->is_trial = source.is_trial;
}

unsigned input_scope_enter(struct input_source source)
{
	const unsigned outer_depth = depth;

	if (outer_depth < INPUT_SCOPES_MAX)
		suspect_init(&scopes[outer_depth], source);
	depth = outer_depth + 1;
	atomic_signal_fence(memory_order_seq_cst);
	return outer_depth;
}

void input_scope_leave(const unsigned *outer_depth)
{
	atomic_signal_fence(memory_order_seq_cst);
	depth = *outer_depth;
}

static struct suspect *innermost_scope(void)
{
	const unsigned n = depth;

	return n == 0 || n > INPUT_SCOPES_MAX ? NULL : &scopes[n - 1];
}

void input_scope_set_user(const char *user)
{
	struct suspect *scope = innermost_scope();

	if (scope != NULL && scope->user[0] == '\0' && scope->upstream[0] == '\0')
		copy_string(scope->user, sizeof scope->user, user);
}

void input_scope_set_method(const char *method)
{
	struct suspect *scope = innermost_scope();

	if (scope != NULL)
		scope->method = method;
}

const struct suspect *input_scope_suspect(void)
{
	return innermost_scope();
}
