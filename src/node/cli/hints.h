/* Makes the commands that messages suggest work for the node that --dir has selected.
 *
 * Such hints come from this process, from the node and from other members, and all have the form
 * `erlmcp COMMAND` or `erlmcp-admin COMMAND`, with the backticks. The option is therefore inserted
 * in the output, and no message has to know about it. */
#ifndef NODE_CLI_HINTS_H
#define NODE_CLI_HINTS_H

/* Replace stderr, and stdout if in_stdout is true, with streams that add --dir and the borrowed dir
 * to each hint. The new streams have no fileno(). Call it once, before any thread starts. */
void hints_add_directory(const char *dir, bool in_stdout);

#endif
