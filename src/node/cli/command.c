#include "node/cli/command.h"

#include <string.h>

const struct cli_flag cli_json_flags[] = {CLI_FLAG_JSON, {0}};

bool cli_command_starts_with(const struct cli_command *cmd, const char *word)
{
	const size_t len = strcspn(cmd->name, " ");

	return strlen(word) == len && memcmp(cmd->name, word, len) == 0;
}

const char *cli_command_second_word(const struct cli_command *cmd)
{
	const char *space = strchr(cmd->name, ' ');

	return space == NULL ? NULL : space + 1;
}
