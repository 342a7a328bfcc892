/* The named limits of the session room, each with its reason. Every one that a client can hit
 * gives a named result (enum store_result). Changing one changes what the same command does: all
 * members of a cluster must agree, so those of a state version stay as they are for ever. */
#ifndef STORE_LIMITS_H
#define STORE_LIMITS_H

enum {
	REQUEST_ID_MAX = 64,        /* a UUID or a hash in text, with room to spare */
	SESSION_INFO_MAX = 4096,    /* client's name, version and capabilities as JSON */
	SESSION_KEY_MAX = 256,      /* a path-like name */
	TEXT_BYTES_MAX = 64 * 1024, /* a text in a command, which never fills a proposal batch; a
	                               larger one comes in parts: upload.h */
	UPLOAD_PART_BYTES =
	    60 * 1024,          /* each but the last: its command is not longer than others */
	UPLOAD_IDLE_MS = 60000, /* what is not written on for so long goes: its writer is gone */
	UPLOAD_OVERHEAD = 192,  /* counted for each, on top of its bytes */
	VALUE_BYTES_MAX = 16 * 1024 * 1024,   /* a text in parts; the replicated limit is at or
	                                         below it, and at it in a new state */
	SESSION_BYTES_MIN = 1024 * 1024,      /* of the replicated limit for one session: one client
	                                         cannot crowd out the others */
	SESSION_BYTES_NEW = 32 * 1024 * 1024, /* that of a new state: twenty snapshots of 1 MiB */
	SESSION_BYTES_MAX = 128 * 1024 * 1024, /* the highest: several may share a chunk */
	SESSION_OVERHEAD = 128,                /* counted for each session, on top of its bytes */
	ENTRY_OVERHEAD = 64,                   /* counted for each key, on top of its bytes */
	RECENT_MAX = 65536,      /* newest results that are remembered: by the nodes' own
	                            numbers, and by request id */
	SEQUENCE_WINDOW = 32,    /* newest numbers of a client's commands that are told apart:
	                            more than it has under way */
	SEQUENCE_OVERHEAD = 64,  /* counted for each of them */
	RETRY_ID_MS = 600000,    /* a request id is remembered for so long: ten minutes */
	CREATE_ID_BYTES = 16,    /* request id of a create: 128 random bits */
	ORIGINS_MAX = 1024,      /* incarnations of nodes whose retries are recognized */
	STREAMS_MAX = 256,       /* open streams of one session: one for each request under way */
	STREAM_OVERHEAD = 64,    /* counted for each stream */
	EVENTS_MAX = 1024,       /* kept of one stream: minutes of a broken connection */
	EVENT_OVERHEAD = 32,     /* counted for each event, on top of its bytes */
	STORE_RESULT_MAX = 64,   /* an encoded result, today at most 41 bytes */
	COMMAND_MAX = 80 * 1024, /* the largest value with its key, ids and framing */
	SESSIONS_MAX = 2 * 1024 * 1024,  /* twice what a cluster is measured with */
	PRINCIPAL_SESSIONS_NEW = 700000, /* of one principal, in a new state: a third, so that two
	                                    of them leave room for others */
	SESSION_PROTOCOL_MAX = 32,       /* a protocol version is a date */
	SESSION_CAPABILITIES_MAX = 4096, /* capabilities as JSON */
	SESSION_PRINCIPAL_MAX = 256,     /* a name with its issuer, or a hash of them */
	TOUCH_MAX = 4096,                /* sessions touched by one command: 64 KiB of ids */
	EXPIRE_MAX = 2048,               /* sessions expired by one command: 64 KiB */
	OBJECTS_MAX = 2 * 1024 * 1024,   /* uploads in progress */
	FENCE_BITS = 16,                 /* of an epoch: a command's place in its log entry, which
	                                    counts its commands in so many bits */
	MARKS_MAX = 8,                   /* indexes at which members can be compared: eight rounds
	                                    of comparing, some minutes */
	IMAGES_MAX = 4,                  /* snapshots under way: one for the disk, and for members
	                                    that catch up at different indexes */
};

/* Payload and overheads of everything, as counted: a member with 16 GiB holds it twice encoded and
 * live. The replicated limit is at or below it. */
#define STORE_BYTES_MAX ((size_t)6 << 30)

/* What a session remembers of its commands is kept whatever the limits say: it may take so much on
 * top of them. */
#define SEQUENCE_BYTES_MAX ((size_t)SEQUENCE_OVERHEAD * SEQUENCE_WINDOW)

/* A session without activity for longer than a year is asked to live for ever (0) instead. */
#define SESSION_TTL_MAX_MS ((uint64_t)366 * 24 * 3600 * 1000)

#endif
