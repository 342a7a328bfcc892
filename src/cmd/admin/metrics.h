/* `erlmcp-admin metrics`: prints the running node's metrics, or the metrics reference. */
#ifndef CMD_ADMIN_METRICS_H
#define CMD_ADMIN_METRICS_H

struct cli;

/* Run `erlmcp-admin metrics [runbook | PATTERN]`, which prints the local node's metrics. With
 * --reference it describes all metrics instead and needs no running node. Returns the process exit
 * code. */
int metrics_command(struct cli *c);

#endif
