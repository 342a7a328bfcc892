/* Tells the gateway when an instance uses a home that is packed (upstream_set_ops.on_home_used). */
#ifndef UPSTREAM_INSTANCE_HOME_USE_H
#define UPSTREAM_INSTANCE_HOME_USE_H

struct instance;

/* Return whether the instance runs in the home of a principal or of a "cluster" server. */
bool instance_has_movable_home(const struct instance *inst);

/* Report that the instance's process has started, finished a call or stopped. */
void instance_report_home_use(const struct instance *inst);

/* Return whether the instance must not start, because its home is being handed over. */
bool instance_home_is_closed(const struct instance *inst);

#endif
