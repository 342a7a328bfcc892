#include "replication/cluster/duration.h"

#include <inttypes.h>
#include <stdio.h>

const char *cluster_format_duration(int64_t us, char ret[CLUSTER_DURATION_MAX])
{
	const double s = (double)us / 1e6;

	if (us < 1000000)
		(void)snprintf(ret, CLUSTER_DURATION_MAX, "%" PRId64 " ms", us / 1000);
	else if (s < 60)
		(void)snprintf(ret, CLUSTER_DURATION_MAX, "%.1f s", s);
	else if (s < 3600)
		(void)snprintf(ret, CLUSTER_DURATION_MAX, "%.0f min", s / 60);
	else
		(void)snprintf(ret, CLUSTER_DURATION_MAX, "%.1f h", s / 3600);
	return ret;
}
