/* Tests the sandbox on this host, by attacking it from a process that the launcher starts. */
#ifndef UPSTREAM_SANDBOX_PROBE_H
#define UPSTREAM_SANDBOX_PROBE_H

/* argv[1] of the attacking process. */
#define SANDBOX_PROBE_OPTION "--sandbox-probe"

enum { SANDBOX_PROBE_TEXT_MAX = 512 }; /* bytes, including the NUL */

enum sandbox_probe_result {
	SANDBOX_PROBE_BLOCKED, /* the text lists the attacks, all of which failed */
	SANDBOX_PROBE_OPEN,    /* the text lists the attacks that succeeded */
	SANDBOX_PROBE_BROKEN,  /* the text is the reason that nothing ran in the sandbox */
	SANDBOX_PROBE_SKIPPED, /* the text is the reason that the targets could not be created */
};

/* Run the test at a Landlock ABI version of at least 1, and wait for it. The targets are this
 * process, its own listeners and temporary files. This program's main() must dispatch to
 * sandbox_launcher_main() and sandbox_probe_main(). */
enum sandbox_probe_result sandbox_probe_run(unsigned abi, char ret_text[SANDBOX_PROBE_TEXT_MAX]);

/* Run as the attacking process. */
[[noreturn]] void sandbox_probe_main(void);

#endif
