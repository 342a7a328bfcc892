/* Tests for the part of a command line that personal secrets are bound to. */

#include "testing.h"
#include "upstream/config/unversioned.h"

/* Split a line into words, with or without the text between # signs. */
static json_t *split(const char *line, bool with_marked)
{
	json_t *words = json_array();
	bool marked = false;
	char word[256];
	size_t len = 0;

	do {
		if (*line == '#') {
			marked = !marked;
		} else if (*line == ' ' || *line == '\0') {
			assert_int_equal(json_array_append_new(words, json_stringn(word, len)), 0);
			len = 0;
		} else if (with_marked || !marked) {
			word[len++] = *line;
		}
	} while (*line++ != '\0');
	return words;
}

/* Exactly the text between # signs is removed. */
static const char *const lines[] = {
    "npx -y @scope/server#@2025.3.28# admin@10.0.0.1",
    "/usr/bin/npx --registry http://npm:4873 -- server#@^1.2.0-rc.1#",
    "npx -p a#@1# --package=b#@latest# program@1",
    "npx server --package other@1",
    "npx server@npm:other@1",
    "npx server@owner/repository",
    "npx server@github:owner/repository",
    "npx server@file:1",
    "npx server@..",
    "npx server@1.TGZ",
    "npx server.tgz@1",
    "npx server@${VERSION}",
    "npx owner/repository@1",
    "npx ./server@1",
    "npx https://host/server@1",
    "npx --unknown a@1 b@1",
    "npx -c a@1",
    "npx -p",
    "npx",
    "pnpm dlx server#@1#",
    "pnpm run server@1",
    "uvx server#@1.2rc1# a==1",
    "uvx -p 3.12 --with b#>=1,<2# --from server[cli]#==1.2# program",
    "uv --quiet tool run server#@latest#",
    "uvx --from git+https://host/server@v1 program",
    "uvx --from server@https://host/1 program",
    "uvx server@directory",
    "uvx server@1directory",
    "pipx run --spec server#==1# program",
    "docker run -i --rm -e TOKEN -p 80:80 -v a:b registry:5000/a/b#:v1# db:5432",
    "sudo env A=1 podman --context a:1 container run -it --network=a:1 b#:1#",
    "docker run a#:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef#",
    "docker run registry:5000/image db:5432",
    "docker run --unknown a:1 db:5432",
    "docker run sha256:0123",
    "docker exec a:1",
    "podman run oci:directory",
    "podman run docker-archive:/images/a:1",
    "ssh npx admin@host",
};

TEST(test_only_versions_are_removed)
{
	for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
		json_t *expected = split(lines[i], false);
		json_t *words = split(lines[i], true);

		command_remove_versions(words);
		if (json_equal(words, expected) != 1)
			fail_msg("%s became %s", lines[i], json_dumps(words, 0));
		json_decref(expected);
		json_decref(words);
	}
}
