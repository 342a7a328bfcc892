/* Test helpers that evaluate Erlang source and format the result as an operator would see it. */
#ifndef UNIT_ERLANG_EVAL_EVAL_FIXTURE_H
#define UNIT_ERLANG_EVAL_EVAL_FIXTURE_H

#include <stdio.h>
#include <string.h>

#include "erlang/eval/eval.h"
#include "testing.h"

/* Evaluate the Erlang source `text` and write its output, followed by its value or error, to ret.
 * The result is NUL-terminated and truncated to cap bytes. host and limits may be NULL. */
static inline void eval_to_string(const char *text, const struct eval_host *host,
                                  const struct eval_limits *limits, char *ret, size_t cap)
{
	struct eval_result r;
	struct eval *e = NULL;
	struct buf b;

	e = eval_new(text, strlen(text), host, limits);
	eval_run(e, &r);
	buf_init(&b, 1 << 20);
	buf_bytes(&b, r.output, r.output_len);
	eval_print(&r, &b);
	assert_int_equal(buf_status(&b), ST_OK);
	if (r.outcome == EVAL_PENDING)
		buf_printf(&b, "waiting\n");
	(void)snprintf(ret, cap, "%s", buf_text(&b));
	buf_close(&b);
	eval_free(e);
}

#define ASSERT_EVAL(text, expected)                                      \
	do {                                                             \
		char shown[2048];                                        \
		eval_to_string((text), NULL, NULL, shown, sizeof shown); \
		assert_string_equal(shown, (expected));                  \
	} while (0)

#endif
