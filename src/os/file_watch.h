/* Has a file changed? Asked without waiting for its disk; also of one that is replaced by another,
 * as Kubernetes and editors do it. */
#ifndef OS_FILE_WATCH_H
#define OS_FILE_WATCH_H

#include <stdbool.h>

#include "base/status.h"

struct file_watch;
struct uv_loop_s;

CHECKED enum status file_watch_open(struct uv_loop_s *loop, const char *path,
                                    struct file_watch **ret);
/* Look at it, some time now. True: it is another one than before, or the first one that was seen,
 * and was the same at two looks: nobody is writing it. */
bool file_watch_look(struct file_watch *w);
void file_watch_close(struct file_watch *w); /* works on NULL */

#endif
