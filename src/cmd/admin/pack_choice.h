/* Chooses the packs that `erlmcp-admin restore` takes from directories of backups
 * (cmd/admin/pack_lists.h). It changes nothing.
 *
 * Each node's list that is nearest in time to the backup says which homes there were. Each of them
 * gets its latest pack in those lists, or else the latest that is intact, and likewise its latest
 * pack of a stopped instance. Among the homes of one user and server, the cluster chooses later.
 *
 * A user's name may have passed to someone else, by a removal that the backup does not have. If a
 * newer backup, a pack or this node's disk shows one, the restored cluster cannot tell the holders
 * of the name apart, so the files of both are *withheld*: they stay in the backups. */
#ifndef CMD_ADMIN_PACK_CHOICE_H
#define CMD_ADMIN_PACK_CHOICE_H

#include <stddef.h>

#include "lib/base/json.h"
#include "upstream/sandbox/pack_file.h"

struct archive_header;
struct store;

/* What is restored, and where. All pointers are borrowed. */
struct pack_choice_input {
	const struct archive_header *header;
	const struct store *store;      /* the backup's state */
	const char *const *directories; /* of backups; NULL follows the last */
	const char *homes;              /* this node's upstream_home_dir */
	const char *node;               /* its name */
	bool is_own_only;               /* leave out the packs that other nodes have made */
};

/* A pack in one of the directories. */
struct found_pack {
	struct pack_info info;
	char *path;
	bool is_listed;
	enum { FOUND_UNTRIED, FOUND_CHOSEN, FOUND_DAMAGED } state; /* a chosen one is verified */
};

/* The result. Each of its JSON objects is a set of texts for the operator. */
struct pack_choice {
	struct found_pack *packs;
	size_t n_packs;
	json_t *warnings;    /* about single files */
	json_t *missing;     /* "USER (SERVER)" for each home without a pack */
	json_t *substituted; /* the same, with the time, if the pack is from another backup */
	json_t *withheld;
	json_t *other_nodes; /* they have packs that only they can use */
};

/* Choose the packs. The caller must call pack_choice_close(). */
void pack_choice_make(const struct pack_choice_input *input, struct pack_choice *ret);

/* Free the contents of a choice, which may be zeroed. */
void pack_choice_close(struct pack_choice *choice);

/* Return whether a pack is of a home that belongs to its node, and that the cluster never places:
 * that of a "shared" server, or one that was set aside. */
bool pack_belongs_to_node(const struct pack_info *info);

#endif
