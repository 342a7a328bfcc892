/* What the files of the doctor share; nobody else includes it. */
#ifndef CMD_ADMIN_DOCTOR_INTERNAL_H
#define CMD_ADMIN_DOCTOR_INTERNAL_H

#include <jansson.h>
#include <stdbool.h>

#include "base/buf.h"

#include "cli/cli.h"
#include "cmd/admin/doctor/doctor.h"

struct tool;

struct doctor {
	struct cli *c;
	const char *check;   /* under way */
	const char *subject; /* the node that it is about; "": none */
	json_t *findings;    /* owned: what it found: {check, level, text, remedy} */
	json_t *all;         /* owned: what was told */
	bool json;           /* at the end, and nothing before */
	int counts[3];       /* by level */
	int worst;           /* DOCTOR_* */
	bool up;             /* this host's node answers */
	json_t *told;        /* owned: its explanation; NULL: it does not run */
	struct tool *tool;   /* to ask the others; NULL: cannot be opened */
	unsigned here;       /* voters that answered, this node included */
};

/* What was found. remedy: NULL where there is nothing to do. */
void doctor_say(struct doctor *d, int level, const char *remedy, const char *fmt, ...) PRINTF(4, 5);

/* The first member that refuses the running node, or is refused, for this reason; NULL: nobody. */
const char *doctor_refuser(const struct doctor *d, const char *why);

/* Of a check that does not end in time. */
struct doctor_late {
	const char *text;
	const char *remedy;
};
#define DOCTOR_HANGS "the file system of the data directory does not answer"
#define DOCTOR_HANGS_REMEDY                                                                   \
	"look at its mount and its server, and into the log of the system (dmesg); the node " \
	"catches up by itself when the disk answers"

/* The checks, by file: doctor.c's table names them. */
void doctor_configuration(struct doctor *d);
void doctor_cookie(struct doctor *d);
void doctor_permissions(struct doctor *d);
void doctor_disk(struct doctor *d);
void doctor_node(struct doctor *d);
void doctor_alarms(struct doctor *d);
void doctor_limits(struct doctor *d);
void doctor_names(struct doctor *d);
void doctor_ports(struct doctor *d);
void doctor_epmd(struct doctor *d);
void doctor_peers(struct doctor *d);
/* With the answers of all others. */
void doctor_quorum(struct doctor *d);

#endif
