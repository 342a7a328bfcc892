/* The `erlmcp-admin usage` command: counts the calls of all nodes by user, upstream and tool. */
#ifndef NODE_FEATURE_AUDIT_USAGE_COMMAND_H
#define NODE_FEATURE_AUDIT_USAGE_COMMAND_H

struct cli;

/* Run the command and return its exit code. */
int usage_command(struct cli *c);

#endif
