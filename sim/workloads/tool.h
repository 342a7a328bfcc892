/* Tools in virtual time behind provider/provider.h, and a ledger of what they did.
 *
 * Some only read, some change something; some are quick, some take seconds, say how far they are,
 * ask their user, or become tasks. What a tool does outside does not end with its node: an effect
 * may still happen after that died. Most tools behave identically on every run of a call; see
 * enum tool_behavior for the others. */
#ifndef SIM_WORKLOADS_TOOL_H
#define SIM_WORKLOADS_TOOL_H

#include "provider/provider.h"
#include "sim/world.h"

struct catalog;

enum tool_behavior {
	TOOL_STEADY, /* every run of a call is identical */
	TOOL_VARIES, /* elicitations, progress and the result differ between runs */
	TOOL_FAILS,  /* half of the runs return TOOL_FAILURE after they have taken effect */
};
#define TOOL_FAILURE "upstream failed after executing"

struct tool {
	const char *name;
	bool read_only;
	unsigned steps_max;  /* of its work, at least one */
	int64_t step_max_us; /* for each */
	unsigned questions;  /* to its user, before the last step */
	const char *tasks;   /* execution.taskSupport; NULL: it is none */
	bool later;          /* ... from when it says so */
	bool remembers;      /* something between calls of a client: sim/workloads/tool_state.h */
	enum tool_behavior behavior;
};
/* The last one has no name. */
extern const struct tool tools_all[];
/* The number of leading entries of tools_all that the plan's `mcp` level enables. */
unsigned tools_enabled(const struct world *w);

/* One call of a client, however often it is sent. */
struct deed {
	const struct tool *tool;
	unsigned wanted;         /* by its client: the same words again are another call */
	unsigned runs;           /* begun */
	unsigned effects;        /* of what changes something */
	unsigned failures;       /* runs that returned TOOL_FAILURE */
	unsigned asked_variants; /* bit set of the variants that sent an elicitation */
	unsigned ended_variants; /* bit set of the variants that returned a result */
	uint64_t memory;         /* the newest that a run of it worked with; 0: none */
};

/* Numbers from 1; its arguments are {"call": NUMBER}. */
uint64_t tools_new_call(struct world *w, const struct tool *tool);
/* The same once more. */
void tools_call_again(struct world *w, uint64_t call);
const struct deed *tools_deed(const struct world *w, uint64_t call);
/* The user's answer to a question (numbered from 1). Each run of a TOOL_VARIES tool picks a
 * variant, which its elicitations name; other tools always use variant 0. */
uint64_t tools_answer(uint64_t call, unsigned question, unsigned variant);
/* Whether some completed run of the call returned this text. */
bool tools_returned(const struct world *w, uint64_t call, const char *text);
/* Check that no tool still points to a call of this node. Call after its frontend is freed. */
void tools_check_released(const struct node *node);

struct tools;
struct tools *tools_new(struct world *w);
void tools_free(struct tools *t);
/* Offer all of them at this node. */
void tools_offer(struct node *node, struct catalog *into);
/* EVENT_TOOL */
void tools_act(struct world *w, uint64_t id);

#endif
