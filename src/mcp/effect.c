#include "mcp/effect.h"

#include <string.h>

enum call_effect effect_of_rejected_attempt(enum call_attempt attempt)
{
	if (attempt == ATTEMPT_FIRST)
		return EFFECT_NONE;
	return attempt == ATTEMPT_UNMARKED ? EFFECT_UNPROVEN : EFFECT_UNKNOWN;
}

const char *effect_describe(struct buf *b, enum call_effect effect, const char *cause,
                            const char *advice)
{
	int len = (int)strlen(cause);

	if (effect != EFFECT_UNSTATED && len > 0 && cause[len - 1] == '.')
		len--;
	if (effect == EFFECT_UNKNOWN) {
		buf_printf(
		    b,
		    "Outcome unknown: %.*s. The call may have taken effect, or may still do so. "
		    "Check before retrying.",
		    len, cause);
	} else {
		buf_printf(b, "%.*s", len, cause);
		if (effect == EFFECT_NONE)
			buf_printf(b, ". The call did not run");
		if (advice != NULL)
			buf_printf(b, "; %s", advice);
		if (effect == EFFECT_UNPROVEN)
			buf_printf(b, ". An earlier attempt of this call may have taken effect");
	}
	return buf_text(b) != NULL ? buf_text(b) : "Outcome unknown: out of memory";
}

static const char *const names[] = {[EFFECT_UNKNOWN] = "unknown",
                                    [EFFECT_UNPROVEN] = "unproven",
                                    [EFFECT_UNSTATED] = "unstated",
                                    [EFFECT_NONE] = "none"};

const char *effect_name(enum call_effect effect)
{
	return names[effect];
}

enum call_effect effect_parse(const char *name)
{
	for (enum call_effect effect = EFFECT_UNKNOWN; effect <= EFFECT_NONE; effect++) {
		if (strcmp(name, names[effect]) == 0)
			return effect;
	}
	return EFFECT_UNKNOWN;
}
