/* The records of browser sessions. */
#ifndef IDENTITY_BROWSER_SESSION_H
#define IDENTITY_BROWSER_SESSION_H

enum {
	BROWSER_SESSION_MS = 8 * 3600 * 1000, /* lifetime of a session */
	BROWSER_SESSION_ID_SIZE = 65,         /* including the NUL */
};

#endif
