/* Tests which commands get a container label, and the engine command that their reaper runs. */
#include "upstream/process/container.h"

#include <stdio.h>
#include <string.h>

#include "testing.h"

enum { REAPER_OWN_WORDS = 5 };

/* Join words with spaces, showing each label as "L". Returns a static buffer. */
static const char *join(char *const *words)
{
	static char text[256];
	size_t len = 0;

	for (; *words != NULL; words++)
		len += (size_t)snprintf(text + len, sizeof text - len, "%s%s", len == 0 ? "" : " ",
		                        strncmp(*words, "--label=erlmcp.", 15) == 0 ? "L" : *words);
	return text;
}

TEST(only_commands_that_run_a_container_are_labeled)
{
	static const char *const cases[][3] = {
	    {"docker run -i x run", "docker run L L L -i x run", "docker"},
	    {"/bin/podman container run x", "/bin/podman container run L L L x", "/bin/podman"},
	    {"docker --context run -D run x", "docker --context run -D run L L L x",
	     "docker --context run -D"},
	    {"docker -Htcp://a --config=b run x", "docker -Htcp://a --config=b run L L L x",
	     "docker -Htcp://a --config=b"},
	    {"sudo -n docker run x", "sudo -n docker run L L L x", "sudo -n docker"},
	    {"docker exec run x"},
	    {"docker --debug exec run"},
	    {"docker mcp gateway run"},
	    {"docker -H"},
	    {"docker container"},
	    {"docker"},
	    {"env"},
	    {"env A=b uv run x"},
	    {"npx docker run"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct container_run run;
		char *argv[16] = {NULL};
		char line[64];
		char *rest = line;

		(void)snprintf(line, sizeof line, "%s", cases[i][0]);
		for (size_t n = 0; rest != NULL; n++)
			argv[n] = strsep(&rest, " ");
		assert_int_equal(container_run_prepare(&run, argv, "/", false),
		                 cases[i][1] != NULL);
		if (cases[i][1] == NULL)
			continue;
		assert_string_equal(join(run.argv), cases[i][1]);
		assert_string_equal(join(run.reaper_argv + REAPER_OWN_WORDS), cases[i][2]);
	}
}
