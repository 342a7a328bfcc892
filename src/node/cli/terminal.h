/* Keeps text from servers, users and files from controlling the operator's terminal.
 *
 * All that a command prints passes through one filter, so no caller has to remember to escape it.
 * The filter cannot tell a command's own line breaks and tabs from others. Text that must stay on
 * one line therefore goes through format_wrapped() or printable_text(). */
#ifndef NODE_CLI_TERMINAL_H
#define NODE_CLI_TERMINAL_H

/* Replace stdout and stderr with streams that apply printable_lines(). The new streams have no
 * fileno(). Call it once, before any thread starts. */
void terminal_protect(void);

/* Return what a command writes instead of ESC [ to start a control sequence of its own, such as a
 * color. The string is static. Outside text cannot contain it, because it has a random part. */
const char *terminal_csi(void);

#endif
