/* Test fixture that runs consensus modules on real storage, driven by a libuv loop that the test
 * owns. */
#ifndef SUPPORT_DISK_NODE_H
#define SUPPORT_DISK_NODE_H

#include <stdint.h>

#include <uv.h>

#include "replication/consensus/consensus.h"
#include "replication/consensus/storage.h"

enum { DISK_NODES_MAX = 3, DISK_DIR_MAX = 128 };

/* A test node: one consensus module with its store and on-disk storage. */
struct disk_node {
	struct disk_group *group;
	unsigned index;
	uint64_t id;
	char name[32];
	char dir[DISK_DIR_MAX];
	uint64_t commands;
	struct storage *storage;
	struct consensus *consensus;
	struct store *store;
	bool fatal;
	bool closed;
	void (*on_proposal_done)(struct disk_node *node, uint64_t tag, enum status st);
	void *arg;
};

/* A Raft message queued for delivery. from and to are node indexes. */
struct disk_message {
	struct disk_message *next;
	unsigned from;
	unsigned to;
	size_t len;
	uint8_t bytes[];
};

/* A Raft cluster whose nodes share one event loop and an in-memory message queue. */
struct disk_group {
	uv_loop_t loop;
	uv_timer_t timer; /* wakes the loop every millisecond */
	struct disk_node nodes[DISK_NODES_MAX];
	unsigned n;
	struct disk_message *first;
	struct disk_message **last;
	struct consensus_config config;
};

/* Initialize a group of n stopped nodes, and create a data directory for each under dir. */
void disk_group_init(struct disk_group *g, unsigned n, const char *dir);

/* Stop all running nodes, discard queued messages and close the event loop. */
void disk_group_close(struct disk_group *g);

/* Open a node's storage and start it, bootstrapping the Raft log if its directory is new. On
 * failure, *reason describes the error. */
enum status disk_node_start(struct disk_group *g, unsigned idx, const char **reason);

/* Stop a node and run the event loop until it has closed. Its files are kept. */
void disk_node_stop(struct disk_group *g, unsigned idx);

/* Run one event loop iteration: complete disk I/O, deliver messages and fire due timers. */
void disk_group_run_once(struct disk_group *g);

/* Return the index of a leader that has committed an entry in its term, or -1 if there is none. */
int disk_group_leader(struct disk_group *g);

/* Propose a session whose ID is derived from number. If this returns ST_OK, the outcome is reported
 * to node->on_proposal_done with the given tag. */
enum status disk_node_create_session(struct disk_node *node, uint32_t number, uint64_t tag);

/* Return true if the node's store contains the session whose ID is derived from number. */
bool disk_node_has_session(const struct disk_node *node, uint32_t number);

/* Create a temporary directory and store its path in ret. Aborts on failure. */
void disk_dir_make(char ret[DISK_DIR_MAX]);

/* Remove a test's temporary directory, including the nodes' data directories in it. */
void disk_dir_remove(const char *dir);

#endif
