/* Factors for the bounds of settings. */
#ifndef CONFIG_UNITS_H
#define CONFIG_UNITS_H

enum {
	DAY_MS = 24 * 3600 * 1000,
	KIBI = 1 << 10,
	MEBI = 1 << 20,
	GIBI = 1 << 30,
};

#endif
