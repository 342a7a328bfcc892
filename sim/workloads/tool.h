/* Simulated tools that run in virtual time, and a ledger of their executions. Some are built into
 * the nodes through upstream/provider/provider.h, and upstream servers (mcp_server.h) offer the
 * others.
 *
 * Tools are read-only or mutating. Some are fast; others take seconds, report progress, send
 * elicitations or become tasks. A tool's external side effect may still occur after its node has
 * crashed. Most tools behave identically on every run of a call; see enum tool_behavior for the
 * others. */
#ifndef SIM_WORKLOADS_TOOL_H
#define SIM_WORKLOADS_TOOL_H

#include "sim/world.h"
#include "upstream/provider/provider.h"

struct catalog;

enum tool_behavior {
	TOOL_DETERMINISTIC, /* every run of a call is identical */
	TOOL_VARIES,        /* elicitations, progress and the result differ between runs */
	TOOL_FAILS,         /* half of the runs return TOOL_FAILURE after they have taken effect */
	TOOL_SLOW,          /* deterministic, and reports progress for longer than the timeout */
	TOOL_SILENT,        /* reports no progress, and often exceeds the timeout */
	TOOL_ENDLESS,       /* reports progress until it is canceled */
	TOOL_LONG, /* reports progress for so long that its response gets a stream record */
};
/* The error messages of tools. The call number follows. */
#define TOOL_FAILURE  "tool failed after executing call "
#define TOOL_NO_INPUT "tool received no input for call "

enum { TOOL_NAME_MAX = 32 }; /* buffer size for a tool's name with its prefix */

/* Definition of a simulated MCP tool. */
struct tool {
	const char *name;
	bool read_only;
	unsigned steps_max;       /* maximum number of steps per run; at least 1 */
	int64_t step_max_us;      /* maximum duration of a step */
	unsigned elicitations;    /* number of elicitations sent before the last step */
	const char *task_support; /* execution.taskSupport, or NULL for "forbidden" */
	bool promotes_to_task;    /* requests promotion to a task after its first step */
	bool upstream;            /* offered by every upstream, instead of being built in */
	enum tool_behavior behavior;
};
/* All simulated tools, terminated by an entry whose name is NULL. */
extern const struct tool tools_all[];
/* The number of leading entries of tools_all that an `mcp` level of a plan enables. */
unsigned tools_up_to_level(unsigned level);
/* Return whether the tool requests promotion to a task after its first step, under this plan. */
bool tools_promotes_to_task(const struct plan *plan, const struct tool *tool);
/* Return whether nodes or upstreams offer the tool under this plan. */
bool tools_is_offered(const struct plan *plan, const struct tool *tool);
/* Return a new object with the tool's definition for tools/list. */
json_t *tools_definition(const struct tool *tool);

/* A node that has had the result of a mutating call. */
struct result_holder {
	const struct node *node; /* NULL if there is none */
	int64_t since_us;
};

/* What a simulated tool actually did for one client call, across all retries and failovers.
 * Checkers compare this with what the client received. */
struct ledger_entry {
	const struct tool *tool;
	char name[TOOL_NAME_MAX]; /* under which clients call the tool */
	unsigned upstream;        /* for a tool of upstreams: index in plan.upstreams */
	uint64_t owner;     /* session or user that has the upstream's state to itself, or 0 */
	unsigned not_run;   /* requests whose error implied that they were not executed */
	unsigned unknown;   /* requests that ended with an unknown outcome */
	unsigned requested; /* times the client intentionally issued this identical call */
	unsigned permits;   /* to start, from the policy engine */
	unsigned denials;   /* likewise, including its errors */
	unsigned runs;      /* executions started */
	unsigned effects;   /* side effects performed by a mutating tool */
	unsigned failures;  /* runs that returned TOOL_FAILURE */
	unsigned elicited_variants;  /* bit set of the variants that sent an elicitation */
	unsigned completed_variants; /* bit set of the variants that returned a result */
	int64_t active_us; /* when a run last started, got input or made progress that counts */
	struct result_holder executor; /* the node whose built-in tool returned the result */
	struct result_holder sender;   /* the first node that sent it to a client */
};

/* Add a call of `tool` to the ledger and return its 1-based number. The client passes it as the
 * tool arguments {"call": NUMBER}. upstream and owner are as in struct ledger_entry. */
uint64_t tools_new_call(struct world *w, const struct tool *tool, unsigned upstream,
                        uint64_t owner);
/* Return the number of the call with these params. It is in _meta if the arguments lack it. */
uint64_t tools_call_number(const json_t *params);
/* Record that a request was reported to have an unknown outcome. */
void tools_report_unknown(struct world *w, uint64_t call);
/* Record that a request for a mutating call was reported as not executed, and fail the run if it
 * was or will be. */
void tools_report_not_run(struct world *w, uint64_t call);
/* Return the number of the mutating call whose result is in a response, or 0 if there is none. */
uint64_t tools_find_mutation_result(const struct world *w, const char *response);
/* Record that the node has sent the result of a call to a client, which may never receive it. */
void tools_report_sender(uint64_t call, const struct node *node);
/* Record whether the policy engine has permitted the call to start. */
void tools_report_decision(struct world *w, uint64_t call, bool permitted);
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
/* Return whether a built-in tool is waiting for input for the call. It has no timeout. */
bool tools_builtin_awaits_input(const struct world *w, uint64_t call);
/* Check that no tool still points to a call of this node. Call after its frontend is freed. */
void tools_check_released(const struct node *node);

struct tools;
struct tool_run;

/* Callbacks from one execution of a tool. The execution has been freed when it calls on_result or
 * on_error. */
struct tool_run_ops {
	void (*on_progress)(void *arg, unsigned done, unsigned total);
	/* Takes ownership of params. The execution waits for tools_provide_input(). */
	void (*on_elicitation)(void *arg, json_t *params);
	/* The result must be made longer by `padding` bytes. */
	void (*on_result)(void *arg, const char *text, int padding);
	void (*on_error)(void *arg, const char *text);
};

/* Start executing a call of the ledger within the process of node, or elsewhere if that is NULL. No
 * callback runs before this returns. */
struct tool_run *tools_start_run(struct world *w, struct node *node, uint64_t call,
                                 const struct tool_run_ops *ops, void *arg);
/* Continue an execution with the borrowed result of its elicitation, which is NULL if it failed. */
void tools_provide_input(struct world *w, struct tool_run *run, const json_t *response);
/* Release an execution. No more callbacks run, but its side effect may still occur. */
void tools_cancel_run(struct world *w, struct tool_run *run);

/* Create the state of the simulated tools, with an empty ledger. Release it with tools_free(). */
struct tools *tools_new(struct world *w);

/* Free the ledger and all unfinished tool runs. */
void tools_free(struct tools *t);
/* Return the timeout that built-in tools declare, but do not enforce. */
int64_t tools_builtin_timeout_ms(const struct plan *plan);
/* Add the built-in tools to the catalog of a starting node. */
void tools_register(struct node *node, struct catalog *catalog);
/* Execute the next step of the tool run with the given ID (EVENT_TOOL). Does nothing if the run has
 * ended. */
void tools_on_timer(struct world *w, uint64_t id);

/* Gateway settings of the simulated nodes. */
enum { TOOL_PARTITION_GRACE_MS = 4000 };

/* Return whether the call's result exceeds sim_budget_replay_bytes(), so that it is not replicated.
 */
bool tools_result_is_large(uint64_t call);

#endif
