/* HTTP exchanges with servers, many at once: libcurl on the loop, with its connections kept.
 *
 * Nothing is called from within a call: all that came is told by the loop. */
#ifndef HTTP_IO_CLIENT_H
#define HTTP_IO_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cursor.h"
#include "base/status.h"

struct http_client;
struct uv_loop_s;

enum {
	HTTP_CLIENT_SHORT_MAX = 64 << 10, /* bytes of a response that is never paused */
};

/* Of a response; what it does not have is "". */
struct http_client_head {
	unsigned code;
	const char *type;     /* Content-Type */
	const char *session;  /* Mcp-Session-Id */
	const char *location; /* Location */
};

/* The first three are told to whom the request names. */
struct http_client_ops {
	/* Texts live until this returns. */
	void (*head)(void *arg, uint64_t exchange, const struct http_client_head *head);
	void (*body)(void *arg, uint64_t exchange, const void *bytes, size_t len);
	/* It is over. failure: NULL: the response is complete. sent: part of the request was. */
	void (*over)(void *arg, uint64_t exchange, const char *failure, bool sent);
	/* All that came is told: exchanges may begin and be dropped now. NULL: that happens
	 * elsewhere, and never in the three above. */
	void (*told)(void *all);
	void *all;
};

struct http_client_config {
	int64_t connect_ms; /* to connect, TLS included */
	/* Requests share connections, by HTTP/2 where the server has it. Else each may have one,
	 * so that a lost one costs no other. */
	bool shares;
	const char *authorities; /* file with certificates; NULL: those of this machine */
};

struct http_client_request {
	uint64_t exchange; /* its name: not 0, and of no other one */
	void *arg;         /* of who is told; NULL: nobody is */
	const char *method;
	const char *url;
	const char *headers; /* "Name: value\n", each */
	struct bytes_view body;
	int64_t time_ms; /* that it may take; 0: any */
	bool once;       /* never sent a second time. A connection that was kept may turn out to be
	                    closed,       and then HTTP allows that for others */
};

/* Copies all. ST_NOMEM. */
CHECKED enum status http_client_open(struct uv_loop_s *loop,
                                     const struct http_client_config *config,
                                     const struct http_client_ops *ops, struct http_client **ret);
/* Copies all. What is wrong with it is told as its failure. ST_NOMEM: it has not begun. */
CHECKED enum status http_client_ask(struct http_client *c,
                                    const struct http_client_request *request);
/* It is not heard of any more. No effect when it is over. */
void http_client_drop(struct http_client *c, uint64_t exchange);
/* The same for all that are told to arg. */
void http_client_forget(struct http_client *c, const void *arg);
/* true: read no more of long responses until it is false. arg: only of those that are told to it;
 * NULL: of all. */
void http_client_pause(struct http_client *c, const void *arg, bool pause);
/* Ends all; the memory goes with the loop's next turns. NULL: none. */
void http_client_close(struct http_client *c);
/* The same, but requests with a time limit come to their end first. Nothing is told any more. */
void http_client_finish(struct http_client *c);

#endif
