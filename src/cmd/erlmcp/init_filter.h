/* Reads JSON for the scripts of `erlmcp init --run`, which cannot rely on jq. */
#ifndef CMD_ERLMCP_INIT_FILTER_H
#define CMD_ERLMCP_INIT_FILTER_H

/* The argv[0] that makes erlmcp run init_filter_main(). */
#define INIT_FILTER "erlmcp-init-filter"

/* Read JSON values from standard input, and print lines of printable text about the last one:
 *
 *   programs  for a servers file, each program and script that it runs, after its server and a tab
 *   members   for the output of `status --json`, each member; fails unless the node serves and no
 *             membership change is in progress
 *   secrets   for the output of `secret list --json`, the name of each secret that has a value
 *   tools     for a response to tools/list, the number of tools, and then the name of each that is
 *             read-only and needs no arguments
 *   result    for a response to tools/call, nothing
 *
 * Returns an exit code. A response with an error is a failure, and its message is printed. */
int init_filter_main(const char *filter);

#endif
