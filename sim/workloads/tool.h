/* Simulated tools that implement provider/provider.h in virtual time, and a ledger of their
 * executions.
 *
 * Tools are read-only or mutating. Some are fast; others take seconds, report progress, send
 * elicitations or become tasks. A tool's external side effect may still occur after its node has
 * crashed. Most tools behave identically on every run of a call; see enum tool_behavior for the
 * others. */
#ifndef SIM_WORKLOADS_TOOL_H
#define SIM_WORKLOADS_TOOL_H

#include "provider/provider.h"
#include "sim/world.h"

struct catalog;

enum tool_behavior {
	TOOL_DETERMINISTIC, /* every run of a call is identical */
	TOOL_VARIES,        /* elicitations, progress and the result differ between runs */
	TOOL_FAILS,         /* half of the runs return TOOL_FAILURE after they have taken effect */
};
#define TOOL_FAILURE "upstream failed after executing"

/* Definition of a simulated MCP tool. */
struct tool {
	const char *name;
	bool read_only;
	unsigned steps_max;       /* maximum number of steps per run; at least 1 */
	int64_t step_max_us;      /* maximum duration of a step */
	unsigned elicitations;    /* number of elicitations sent before the last step */
	const char *task_support; /* execution.taskSupport, or NULL for "forbidden" */
	bool promotes_to_task;    /* requests promotion to a task after its first step */
	bool stateful;            /* keeps per-client state between calls; see tool_state.h */
	enum tool_behavior behavior;
};
/* All simulated tools, terminated by an entry whose name is NULL. */
extern const struct tool tools_all[];
/* The number of leading entries of tools_all that the plan's `mcp` level enables. */
unsigned tools_enabled(const struct world *w);

/* What a simulated tool actually did for one client call, across all retries and failovers.
 * Checkers compare this with what the client received. */
struct ledger_entry {
	const struct tool *tool;
	unsigned requested;          /* times the client intentionally issued this identical call */
	unsigned runs;               /* executions started */
	unsigned effects;            /* side effects performed by a mutating tool */
	unsigned failures;           /* runs that returned TOOL_FAILURE */
	unsigned elicited_variants;  /* bit set of the variants that sent an elicitation */
	unsigned completed_variants; /* bit set of the variants that returned a result */
	uint64_t state_generation;   /* newest tool state used by a completed run, or 0 */
};

/* Add a call of `tool` to the ledger and return its 1-based number. The client passes it as the
 * tool arguments {"call": NUMBER}. */
uint64_t tools_new_call(struct world *w, const struct tool *tool);
/* Record that the client intentionally repeats a call with identical arguments, which permits one
 * more execution. */
void tools_repeat_call(struct world *w, uint64_t call);

/* Return the execution record for a call number obtained from tools_new_call(). */
const struct ledger_entry *tools_ledger_entry(const struct world *w, uint64_t call);
/* Return the value that the simulated user enters for a call's elicitation (numbered from 1). Each
 * run of a TOOL_VARIES tool picks a variant and includes it in its elicitations; other tools always
 * use variant 0. */
uint64_t tools_expected_input(uint64_t call, unsigned elicitation, unsigned variant);
/* Whether some completed run of the call returned this text. */
bool tools_returned(const struct world *w, uint64_t call, const char *text);
/* Check that no tool still points to a call of this node. Call after its frontend is freed. */
void tools_check_released(const struct node *node);

struct tools;

/* Create the state of the simulated tools, with an empty ledger. Release it with tools_free(). */
struct tools *tools_new(struct world *w);

/* Free the ledger and all unfinished tool runs. */
void tools_free(struct tools *t);
/* Add all simulated tools to the catalog of a starting node, and reset their per-client state on
 * that node. */
void tools_register(struct node *node, struct catalog *catalog);
/* Execute the next step of the tool run with the given ID (EVENT_TOOL). Does nothing if the run has
 * ended. */
void tools_on_timer(struct world *w, uint64_t id);

/* Gateway settings of the simulated nodes. */
enum { TOOL_PARTITION_GRACE_MS = 4000, TOOL_REPLAY_BYTES_MAX = 1024 };

/* Return whether the call's result exceeds TOOL_REPLAY_BYTES_MAX, so that it is not replicated. */
bool tools_result_is_large(uint64_t call);

#endif
