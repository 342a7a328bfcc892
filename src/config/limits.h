/* Limits for configuration and logging. */
#ifndef CONFIG_LIMITS_H
#define CONFIG_LIMITS_H

enum {
	CONFIG_COOKIE_MAX = 256,       /* a cookie is an Erlang atom: at most 255 characters */
	CONFIG_PATH_MAX = 1024,        /* buffer size for a configured path */
	CONFIG_ADDRESS_MAX = 64,       /* fits an IPv6 address with a zone ID */
	CONFIG_LOCATION_MAX = 160,     /* source location, e.g. "long/path/vm.args:12:9" */
	CONFIG_KEYS_MAX = 192,         /* settings, including the registered ones */
	CONFIG_SECTION_BYTES = 49152,  /* values of all registered settings */
	CONFIG_DIAGNOSTICS_MAX = 64,   /* diagnostics kept; users read only the first few */
	CONFIG_FILE_MAX = 1024 * 1024, /* size of vm.args or sys.config, in bytes */
	CONFIG_TEXT_MAX = 8192,        /* text of one value; fits 16 long node names */
	VMARGS_WORDS_MAX = 4096,       /* words in one vm.args file */
	LOG_LINE_MAX = 4096,           /* PIPE_BUF, so that writes to a pipe are atomic */
	LOG_FILES_MAX = 100,           /* rotated log files kept */
};

#endif
