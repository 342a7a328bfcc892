/* The `erlmcp-admin drain` command: takes the local node out of service without stopping it. */
#ifndef CMD_ADMIN_DRAIN_H
#define CMD_ADMIN_DRAIN_H

struct cli;

/* Run `erlmcp-admin drain [--no-wait | --cancel]`. Returns CLI_OK once no work remains on the node,
 * CLI_FAILED if some remains after drain_timeout or the node cannot drain, or CLI_DOWN if it is
 * unreachable. With either flag, it returns as soon as the node has accepted the request. */
int drain_command(struct cli *c);

#endif
