#include "node/cli/service.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "node/cli/cli.h"
#include "node/cli/options.h"
#include "node/cli/settings_file.h"

static bool is_installed(void)
{
	if (access("/run/systemd/system", F_OK) != 0) /* as in sd_booted(3) */
		return false;
	return access("/usr/lib/systemd/system/erlmcp.service", F_OK) == 0 ||
	       access("/usr/local/lib/systemd/system/erlmcp.service", F_OK) == 0;
}

static bool names_other_directory(const struct cli *c)
{
	const char *dir = getenv("ERLMCP_DIR");
	const char *data_dir = getenv("ERLMCP_DATA_DIR");

	if (cli_has_option(c, "--data-dir") || (dir != NULL && dir[0] != '\0'))
		return true;
	if (data_dir == NULL || data_dir[0] == '\0' || settings_file_supplies("ERLMCP_DATA_DIR"))
		return false;
	return strcmp(data_dir, "/var/lib/erlmcp") != 0;
}

bool service_is_addressed(const struct cli *c)
{
	return strcmp(c->root, "/opt/erlmcp") == 0 && !names_other_directory(c) && is_installed();
}
