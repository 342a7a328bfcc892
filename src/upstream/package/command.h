/* Recognizes the npx and uvx command lines whose package can be installed in advance. Performs no
 * I/O. The forms are:
 *
 *   npx [-y] [-q] [--registry URL] (PACKAGE[@VERSION] | --package PACKAGE[@VERSION] PROGRAM) ARG...
 *   uvx [OPTION...] (PACKAGE[@VERSION] | --from REQUIREMENT PROGRAM) ARG...
 *
 * Any other option might change what runs, and a local path can change at any time, so neither is
 * recognized. */
#ifndef UPSTREAM_PACKAGE_COMMAND_H
#define UPSTREAM_PACKAGE_COMMAND_H

#include <stddef.h>

enum {
	PACKAGE_NAME_MAX = 256,   /* bytes, including the NUL */
	PACKAGE_OPTIONS_MAX = 32, /* words that are passed on to the package manager */
};

enum package_manager { PACKAGE_NPM, PACKAGE_UV };

/* A recognized command line. The pointers are borrowed from it. */
struct package_command {
	enum package_manager manager;
	const char *requirement;        /* what to install, such as "@scope/name@1.2" */
	char name[PACKAGE_NAME_MAX];    /* npm only: the package, without a version */
	char program[PACKAGE_NAME_MAX]; /* the executable, or "" for an npm package's default */
	const char *options[PACKAGE_OPTIONS_MAX];
	size_t n_options;
	char *const *args; /* of the server; NULL-terminated */
};

/* Parse the NULL-terminated argv, which is not empty. Returns false if it is not recognized. */
bool package_command_parse(char *const *argv, struct package_command *ret);

/* Return whether a variable, given as NAME or NAME=VALUE, is a setting of npm or uv. */
bool package_variable_is_setting(const char *variable);

/* Return whether a variable, given likewise, moves the package manager's home or cache. Such an
 * entry relies on files that an installation for all users must not depend on. */
bool package_variable_is_location(const char *variable);

#endif
