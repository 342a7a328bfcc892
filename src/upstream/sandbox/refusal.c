#include "upstream/sandbox/refusal.h"

#include <stddef.h>

const char *sandbox_describe_refusal(int exit_code)
{
	switch (exit_code) {
	case SANDBOX_REFUSED_SETUP:
		return "the node cannot set up its sandbox";
	case SANDBOX_REFUSED_QUOTA:
		return "its files exceed the disk quota; ask an operator for space";
	case SANDBOX_REFUSED_HOME:
		return "the node cannot prepare its home; the disk may be full";
	case SANDBOX_REFUSED_HUNG_PATH:
		return "a file system that it needs does not respond";
	case SANDBOX_REFUSED_PROGRAM:
		return "its program is missing or cannot be executed";
	case SANDBOX_REFUSED_SETTINGS:
		return "the sandbox cannot allow a path or address in its settings";
	default:
		return NULL;
	}
}
