/* erlmcp-admin timeline: the flight recorders of all nodes as one story. */
#ifndef CMD_ADMIN_TIMELINE_TIMELINE_H
#define CMD_ADMIN_TIMELINE_TIMELINE_H

struct cli;

#define TIMELINE_FLAGS "--json", "--all", "--since", "--node", "--html"

/* timeline [--since TIME] [--node NODE] [--all | --json | --html FILE] [RECORDER...] */
int timeline_show(struct cli *c, int argc, char **argv);

#endif
