/* Finds out which nodes run, for the commands that repair a cluster. */
#ifndef CMD_ADMIN_PROBE_H
#define CMD_ADMIN_PROBE_H

struct survey;

/* Contact all nodes of the survey at once. Afterward, those that do not run or cannot be reached
 * are SURVEY_SILENT. */
void probe_nodes(struct survey *survey);

#endif
