/* Hold points: named places where a test can keep a call waiting while it injects a fault
 * (doc/internals/testing.md). They exist only with the Meson option hold_points, in libraries that
 * are compiled with hold_point_args. */
#ifndef LIB_OS_HOLD_POINT_H
#define LIB_OS_HOLD_POINT_H

#include <stddef.h>

#ifdef HOLD_POINTS
/* Return whether a test has armed this point, and if so, tell the test that it was reached.
 *
 * A point is armed while the file $LAB_HOLD_POINTS/name exists, and reached once that file is not
 * empty. Only erlmcp links the definition, so the simulator does no I/O. Any thread. */
__attribute__((weak)) bool hold_point_reach(const char *name);

/* True while the named point is armed. It does not block: the caller must try again later. */
#define HOLD_POINT(name) (hold_point_reach != NULL && hold_point_reach(name))
#else
#define HOLD_POINT(name) false
#endif

#endif
