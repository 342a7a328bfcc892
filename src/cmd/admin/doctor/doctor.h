/* The `erlmcp-admin doctor` command: diagnoses the local host, its node and the connectivity to its
 * peers, and suggests fixes. */
#ifndef CMD_ADMIN_DOCTOR_DOCTOR_H
#define CMD_ADMIN_DOCTOR_DOCTOR_H

struct cli;

enum { DOCTOR_OK = 0, DOCTOR_WARNING = 1, DOCTOR_FAILURE = 2 };

/* Run `erlmcp-admin doctor [--json]`: perform all checks and print the findings. Returns the
 * highest severity found as the exit code: DOCTOR_OK, DOCTOR_WARNING or DOCTOR_FAILURE. */
int doctor_show(struct cli *c, int argc, char **argv);

#endif
