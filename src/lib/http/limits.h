/* Size limits and timeouts of the HTTP server. Sizes are in bytes. The timeouts protect against
 * deliberately slow clients. */
#ifndef LIB_HTTP_LIMITS_H
#define LIB_HTTP_LIMITS_H

enum {
	/* request line and headers; browsers with cookies send 8 KiB */
	HTTP_HEAD_MAX = 16 * 1024,
	HTTP_HEADERS_MAX = 64,  /* headers per request; curl sends 4, a browser 20 */
	HTTP_TARGET_MAX = 4096, /* path and query; longer data belongs in the body */
	/* decoded request body; each route sets its own lower limit */
	HTTP_BODY_MAX = 64 * 1024 * 1024,
	/* hexadecimal digits in a chunk size; extensions are rejected */
	HTTP_CHUNK_LINE_MAX = 64,
	HTTP_READ_MAX = 64 * 1024, /* bytes per socket read */
	HTTP_OUT_MAX =
	    64 * 1024 *
	    1024, /* unsent output per connection; sized for responses that contain snapshots */
	/* unsent output above which request parsing and stream writers are paused */
	HTTP_OUT_HIGH_WATER = 64 * 1024,

	/* from a request's first byte to the end of its headers */
	HTTP_HEAD_TIMEOUT_US = 10 * 1000 * 1000,
	/* to receive the rest of the body, or its next HTTP_READ_MAX bytes */
	HTTP_BODY_TIMEOUT_US = 30 * 1000 * 1000,
	/* between requests; Prometheus scrapes every 15 to 60 s */
	HTTP_IDLE_TIMEOUT_US = 90 * 1000 * 1000,
	HTTP_SEND_TIMEOUT_US = 10 * 1000 * 1000, /* without progress in sending a response */
	/* lingering close, so that a TCP reset does not discard the final response; restarted by
	 * every HTTP_READ_MAX bytes of input, up to HTTP_BODY_MAX */
	HTTP_DRAIN_TIMEOUT_US = 1000 * 1000,
};

#endif
