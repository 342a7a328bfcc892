/* Audit records of what operators do to the node or the cluster (doc/operations/audit-log.md). */
#ifndef NODE_CHANGES_H
#define NODE_CHANGES_H

struct api_call;
struct node;
struct node_config;
struct term;

/* The route of the commands that erlmcp and erlmcp-admin send to the local node. */
#define CHANGE_VIA_CONTROL "control socket"

/* Record a change that has succeeded. The arguments are those of struct admin_change. */
void node_record_change(struct node *n, const char *action, const char *via);

/* Record a finished API call. arg is the node, and ok and value are those of api_done_cb. */
void node_record_api_change(void *arg, const struct api_call *call, bool ok,
                            const struct term *value);

/* Leave a note in the data directory of a stopped node, if it has an audit log, for
 * node_record_offline_change(). action has no spaces. Returns false if it cannot be written. */
bool node_note_offline_change(const struct node_config *config, const char *action,
                              const char *detail);

/* Record and delete that note, if there is one. Call it at startup, once the audit log is open. */
void node_record_offline_change(struct node *n);

#endif
