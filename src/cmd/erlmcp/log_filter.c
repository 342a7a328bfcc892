#include "cmd/erlmcp/log_filter.h"

/* After a warning about a server, a repeat of an earlier message about it indicates a state change
 * and must be shown. */
static void clear_server_history(struct log_filter *filter, uint32_t subject)
{
	for (unsigned i = 0; i < LOG_FILTER_LINES_MAX; i++) {
		if (filter->history[i].subject == subject)
			filter->history[i] = (struct log_label){0};
	}
}

static bool is_duplicate(const struct log_filter *filter, const struct log_label *label)
{
	for (unsigned i = 0; i < LOG_FILTER_LINES_MAX; i++) {
		if (filter->history[i].digest == label->digest)
			return true;
	}
	return false;
}

const char *log_filter_apply(struct log_filter *filter, const char *line)
{
	struct log_label label;
	const char *text = log_read_label(line, &label);

	if (text == NULL)
		return line;
	if (label.subject == LOG_SUBJECT_NODE && label.level < LOG_NOTICE)
		return text; /* an operator has lowered this node's level */
	if (label.subject == LOG_SUBJECT_NODE && label.level < LOG_ERROR)
		return NULL;
	if (is_duplicate(filter, &label))
		return NULL;
	if (label.level == LOG_WARNING && label.subject != LOG_SUBJECT_SERVERS)
		clear_server_history(filter, label.subject);
	filter->history[filter->next++ % LOG_FILTER_LINES_MAX] = label;
	return text;
}
