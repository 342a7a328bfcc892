#include "gateway/frontend/peer_message.h"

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
