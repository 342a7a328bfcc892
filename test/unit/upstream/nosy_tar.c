/* Stands in for tar in test_packs.c, and reports which files of that test it can open, and which
 * its command line reveals. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

static const char *try_open(const char *path, int flags)
{
	return open(path, flags | O_CLOEXEC, 0600) >= 0 ? "yes" : "no";
}

/* The working directory is ENTRY/home, or .packs/.drafts/NAME/home while it unpacks. */
int main(int argc, char **argv)
{
	const bool unpacks = argv[1][1] == 'x';
	const char *other = unpacks ? "../../../../other" : "../../other";

	for (int i = 1; i < argc; i++) {
		if (strstr(argv[i], "notes") != NULL)
			(void)fprintf(stderr, "the command line has %s, ", argv[i]);
	}
	(void)fprintf(stderr, "list %s, create %s, create fact %s, read other %s, write other %s\n",
	              try_open(".", O_RDONLY), try_open("new", O_WRONLY | O_CREAT),
	              try_open("../new", O_WRONLY | O_CREAT), try_open(other, O_RDONLY),
	              try_open(other, O_WRONLY));
	return 2;
}
