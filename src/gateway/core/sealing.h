/* Encrypts arguments, results and notifications before they enter the replicated state, so that
 * they are not readable in the Raft log or a backup. HTTP thread only.
 *
 * A sealed message has one of two formats, both of which are always readable:
 *
 *   binary  u8 0xff, u16 length, a JSON-RPC ID (usually empty), then the output of
 *           keyring_seal_binary().
 *   text    A JSON object whose first member, "erlmcp/sealed", has outputs of keyring_seal(), each
 *           followed by a dot. For a response, the other members are those of an error response.
 *           Only state version 1 wrote it, but those messages outlive the upgrade. */
#ifndef GATEWAY_CORE_SEALING_H
#define GATEWAY_CORE_SEALING_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct gateway;
struct keyring;
struct session_id;

/* Why a node for which sealing_is_available() is false turns a request away. */
#define SEALING_UNAVAILABLE_MESSAGE \
	"this node cannot use the cluster's secrets_key_file (alarm secrets_key)"

/* What a client gets instead of a response that cannot be unsealed. */
#define UNDECRYPTABLE_MESSAGE                                                                \
	"The call completed, but its result is unavailable: secrets_key_file lacks the key " \
	"that encrypted it. Do not repeat the call unless it is safe to run twice."

/* A sealed message that no node can unseal. */
#define SEALED_PLACEHOLDER "{\"erlmcp/sealed\":\".\"}"

/* What a node knows about the keys; see gateway_config.sealing_keys. */
struct sealing_keys {
	bool required; /* this node or another one has a secrets_key_file */
	bool usable;   /* this node's file has the key that the cluster uses */
	/* The file's keys or, if it is no longer usable, its earlier ones, with which the calls in
	 * flight finish. NULL if neither has the cluster's key. Valid during the callback. */
	const struct keyring *keyring;
};

/* Return whether new messages must be sealed. */
bool sealing_is_required(const struct gateway *gw);

/* Return whether this node may start work that has to be stored: it needs no key, or its file is
 * usable. Otherwise it has raised ALARM_SECRETS_KEY. */
bool sealing_is_available(const struct gateway *gw);

/* Return whether this node has a key for message_seal(), even if its file is no longer usable. */
bool sealing_has_key(const struct gateway *gw);

/* Return the keyring of struct sealing_keys, or NULL. */
const struct keyring *sealing_keyring(const struct gateway *gw);

enum seal_flag {
	SEAL_MAY_BE_TEXT = 1, /* the stored message may have the text format */
};

/* Append message to out, sealed for the session in which it will be stored. id stays readable
 * for message_response_id(), and may be NULL. Returns false, having appended nothing, if this node
 * has no key or memory ran out. */
CHECKED bool message_seal(const struct gateway *gw, const struct session_id *session,
                          const json_t *id, struct bytes_view message, struct buf *out);

/* Return whether a stored message is sealed. flags has bits of enum seal_flag. */
bool message_is_sealed(struct bytes_view stored, unsigned flags);

/* Append the original of a sealed message to out. Returns false, having appended nothing, if this
 * node lacks the key or the message is damaged. */
CHECKED bool message_unseal(const struct gateway *gw, const struct session_id *session,
                            struct bytes_view stored, struct buf *out);

/* Return a new reference to the ID of a JSON-RPC response, which is plain or was sealed with
 * its ID. Returns NULL for any other message. */
json_t *message_response_id(struct bytes_view stored);

#endif
