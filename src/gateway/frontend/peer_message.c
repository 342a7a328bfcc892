#include "gateway/frontend/peer_message.h"

enum peer_message_type peer_message_type_of(struct bytes_view message)
{
	/* Release 0.5.0 sends FAILURES_QUERY with the value of FILES_REPORT. After the type and a
	 * u64, a query has a JSON object, and a report has an enum file_state. */
	const size_t body = 1 + sizeof(uint64_t);

	if (message.at[0] == FILES_REPORT && message.len > body && message.at[body] == '{')
		return FAILURES_QUERY;
	return (enum peer_message_type)message.at[0];
}

enum peer_handler peer_message_handler(enum peer_message_type type)
{
	switch (type) {
#define PEER_MESSAGE_CASE(name, value, handler) \
	case name:                              \
		return PEER_HANDLER_##handler;
		PEER_MESSAGE_MAP(PEER_MESSAGE_CASE) /* NOLINT(bugprone-branch-clone) */
#undef PEER_MESSAGE_CASE
	}
	return PEER_HANDLER_NONE;
}
