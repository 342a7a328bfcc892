/* A program's command table, which drives dispatch, help, the manual page and shell completion. */
#ifndef NODE_CLI_COMMAND_H
#define NODE_CLI_COMMAND_H

#include <stddef.h>

struct cli;

/* The tasks by which --help groups commands, in its order. help.c has the headings. */
enum cli_group {
	CLI_GROUP_TRY,
	CLI_GROUP_RUN,
	CLI_GROUP_DIAGNOSE,
	CLI_GROUP_SERVERS,
	CLI_GROUP_USERS,
	CLI_GROUP_CALLS,
	CLI_GROUP_MAINTAIN,
	CLI_GROUP_MEMBERS,
	CLI_GROUP_RECOVER,
	CLI_GROUP_ERLANG,
	CLI_GROUP_GENERAL,
	CLI_GROUPS,
};

/* An option of a command. A zero entry ends a list of them. */
struct cli_flag {
	const char *name;  /* such as "--since" */
	const char *value; /* placeholder for its value, such as "TIME"; NULL if it has none */
	const char *help;  /* complete sentences */
};

/* clang-format off */
#define CLI_FLAG_JSON {"--json", NULL, "Print JSON."}
/* clang-format on */

/* The flags of a command that has only --json. */
extern const struct cli_flag cli_json_flags[];

/* An entry in the table. Only name, group, summary and run are required. */
struct cli_command {
	const char *name; /* one word, or two such as "cluster join" */
	enum cli_group group;
	const char *args;    /* synopsis of the arguments */
	const char *summary; /* at most 53 characters, without a period */
	const char *details; /* sentences that follow the summary in the command's own help */
	const char *example; /* typical arguments; NULL if it is typically run without any */
	size_t min_args;     /* positional arguments, without flags and their values */
	size_t max_args;
	const struct cli_flag *flags;    /* exactly those that run honors; any other is refused */
	const struct cli_flag *settings; /* configuration options that its help points out */
	bool no_settings;          /* --KEY VALUE after the name is not a configuration option */
	bool takes_server_command; /* its arguments, of any number, must follow "--" */
	bool only_reports;         /* see cli_request() */
	int (*run)(struct cli *c); /* returns the exit code */
};

/* Return whether word is the first word of the command's name. */
bool cli_command_starts_with(const struct cli_command *cmd, const char *word);

/* Return the second word of the command's name, or NULL if it has only one. */
const char *cli_command_second_word(const struct cli_command *cmd);

#endif
