/* The `erlmcp-admin doctor` command: diagnoses the local host, its node and the connectivity to its
 * peers, and suggests fixes. */
#ifndef CMD_ADMIN_DOCTOR_DOCTOR_H
#define CMD_ADMIN_DOCTOR_DOCTOR_H

struct buf;
struct cli;

enum { DOCTOR_OK = 0, DOCTOR_WARNING = 1, DOCTOR_FAILURE = 2 };

/* Run `erlmcp-admin doctor [--json]`: perform all checks and print the findings. Returns the
 * highest severity found as the exit code: DOCTOR_OK, DOCTOR_WARNING or DOCTOR_FAILURE. */
int doctor_show(struct cli *c);

/* Perform all checks, and append the public form of each finding (lib/os/public_log.h) to b, one
 * per line. The configuration must be loaded with CLI_LOAD_DIAGNOSE. */
void doctor_print_public(struct cli *c, struct buf *b);

#endif
