/* Why the launcher (sandbox.h) has not started a command.
 *
 * The details go to stderr. Only operators see that, because it has paths and because the command
 * shares it. Callers get a fixed sentence, which the launcher selects with its exit code. The
 * supervisor never passes on such a code from the command. */
#ifndef UPSTREAM_SANDBOX_REFUSAL_H
#define UPSTREAM_SANDBOX_REFUSAL_H

/* The launcher's exit codes. Shells, container tools and language runtimes use none of them. */
enum sandbox_refusal {
	SANDBOX_REFUSED_SETUP = 103, /* any cause that has no code of its own */
	SANDBOX_REFUSED_QUOTA,
	SANDBOX_REFUSED_HOME,
	SANDBOX_REFUSED_HUNG_PATH,
	SANDBOX_REFUSED_PROGRAM,
	SANDBOX_REFUSED_SETTINGS,
};

/* Return the static sentence for a launcher's exit code, or NULL if that is no refusal. */
const char *sandbox_describe_refusal(int exit_code);

#endif
