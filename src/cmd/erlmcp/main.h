/* The verbs of bin/erlmcp that start and stop a node. */
#ifndef CMD_ERLMCP_MAIN_H
#define CMD_ERLMCP_MAIN_H

#include <stdbool.h>

struct cli;

/* Be the node of the loaded configuration until it ends; returns its exit code. detached: its log
 * goes to the file. */
int run_node(struct cli *c, bool detached);

int run_foreground(struct cli *c, int argc, char **argv);
int run_start(struct cli *c, int argc, char **argv);
int run_stop(struct cli *c, int argc, char **argv);
int run_restart(struct cli *c, int argc, char **argv);
int run_stdio(struct cli *c, int argc, char **argv);
int run_serve(struct cli *c, int argc, char **argv);

#endif
