/* The entries of upstream_home_dir, as the launcher, the disk monitor, the node and erlmcp-admin
 * see them.
 *
 * An entry contains the directories "home" and "tmp", which a server controls, and facts about
 * them, which it cannot reach. A fact is a symbolic link whose target is the value, so that it is
 * written atomically. Each process that uses an entry holds a shared lock on it, and its
 * modification time is the time of last use.
 *
 * A user's files are whatever "home" holds apart from caches and from the files of a package. They
 * are deleted only after home_entry_discard(), which is called only for a recorded removal of
 * the user, and for `erlmcp-admin home clear`.
 *
 * All functions block on disk I/O, and may be called on any thread. */
#ifndef UPSTREAM_SANDBOX_HOME_ENTRY_H
#define UPSTREAM_SANDBOX_HOME_ENTRY_H

#include <limits.h>
#include <stdint.h>

/* The SANDBOX_OWNER_ID. */
#define HOME_FACT_OWNER "owner"
/* The SANDBOX_REMOVAL when the entry was created, which tells the holders of one name apart. An
 * entry without it has been used only by releases that made a home wherever a call arrived. */
#define HOME_FACT_REMOVAL "removal"
/* See home_entry_rank(). */
#define HOME_FACT_RANK "rank"
/* See home_entry_rank_by_size(). */
#define HOME_FACT_SIZE_RANK "size-rank"
/* The names of the upstream and of the user, for operators. */
#define HOME_FACT_SERVER "server"
#define HOME_FACT_USER   "user"

/* A directory in each entry, without which the sweep leaves it alone. */
#define HOME_MARKER ".erlmcp-home"
/* One in those that expire as soon as they are unused. */
#define HOME_TEMPORARY_MARKER ".temporary"

/* How the name of a discarded entry begins. */
#define HOME_DISCARDED_PREFIX "removed-"
/* How the name of a withheld entry begins. It remains an ID for `erlmcp-admin home`. */
#define HOME_WITHHELD_PREFIX "000000000000"
/* How the name of an entry begins that has made way for the original. It remains an ID too. */
#define HOME_SET_ASIDE_PREFIX "ffffffffffff"

/* A cluster knows of a removal for at least this long, unless a restore or recovery loses it. */
#define HOME_REMOVAL_KNOWN_MS (364 * 86400000LL)

/* A file beside the entries, whose only line is the SANDBOX_ORIGIN. */
#define HOME_ORIGIN_FILE ".origin"
/* A fact of the directory itself: the random ID of its disk, as 16 hexadecimal digits. */
#define HOME_DISK_FACT ".disk"
/* A directory beside the entries. It has a fact for each entry for which a search has found files
 * on any node, with the entry's name. The value is "REMOVAL RANK NODE", for the node with the
 * original. */
#define HOME_CLAIMS_DIRECTORY ".claims"

enum {
	HOME_OWNER_SIZE = 33, /* of a SANDBOX_OWNER_ID, including the NUL */
	HOME_NODE_SIZE = 256, /* of a node's name, likewise */
	HOME_FACT_SIZE = 512, /* of a value, likewise */
};

/* Which node has the original of a user's files for one upstream. */
struct home_claim {
	int64_t rank; /* of that node's entry; 0 if no node is known to have files */
	char node[HOME_NODE_SIZE];
};

/* Write the ID of a principal, or of an upstream, as a SANDBOX_OWNER_ID, given the first half of
 * the SHA-256 digest of its name. */
void home_owner_encode(const uint8_t digest[HOME_OWNER_SIZE / 2], bool is_principal,
                       char ret[HOME_OWNER_SIZE]);

/* Return whether such an ID is that of a principal. */
bool home_owner_is_user(const char *owner);

/* Read a fact of the entry or directory at a path. Returns 0, or an errno value and "". */
int home_fact_read(const char *entry, const char *name, char ret[HOME_FACT_SIZE]);
/* Write a fact unless it exists. Returns 0 in both cases, or an errno value. */
int home_fact_create(const char *entry, const char *name, const char *value);
/* Write a fact, or delete it if value is NULL. Returns 0 or an errno value. */
int home_fact_replace(const char *entry, const char *name, const char *value);

/* Write the HOME_ORIGIN_FILE in the directory root, unless it exists or origin is NULL. Returns 0
 * or an errno value. */
int home_origin_record(const char *root, const char *origin);

/* Decode the value of a fact in HOME_CLAIMS_DIRECTORY. The result is zero if it is malformed, or
 * older than the user's removal at the Unix time removal_ms. */
struct home_claim home_claim_decode(const char *value, int64_t removal_ms);

/* Return whether the entry belongs to a principal, or may do so because that cannot be read. */
bool home_entry_has_user(const char *entry);

/* Store the entry's HOME_FACT_REMOVAL in *ret and return true. Without that fact, store the Unix
 * time of its creation. That is INT64_MAX if it cannot be read. */
bool home_entry_read_removal(const char *entry, int64_t *ret);

/* Return whether the entry was created before its user's removal at the Unix time removal_ms.
 * Returns false if that is 0, and on any error. */
bool home_entry_predates(const char *entry, int64_t removal_ms);

/* Return the entry's HOME_FACT_REMOVAL if it is less than HOME_REMOVAL_KNOWN_MS old, or else 0. If
 * the cluster does not know of that removal, it does not know the entry's user either. */
int64_t home_entry_recent_removal(const char *entry);

/* Return whether the entry has the HOME_TEMPORARY_MARKER. */
bool home_entry_is_temporary(const char *entry);

/* Return whether no process may start in the entry, because its owner is over the disk quota. */
bool home_entry_is_over_quota(const char *entry);
/* Change that. It is kept in the entry's mode, so it works on a full disk. */
void home_entry_set_over_quota(const char *entry, bool is_over_quota);

/* Store the rank of an entry in *ret, or 0 if it is missing or has never had a user's files.
 *
 * Of the entries of one user and upstream on different nodes, the one with the lowest rank is the
 * original. A rank is stored when files are first seen, and never changes. Entries without a
 * HOME_FACT_REMOVAL come first, the most recently written leading. The others follow in the order
 * in which they got files, but always after the original that this node knows of, so that a wrong
 * clock cannot promote one. Only home_entry_rank_by_size() can overrule a rank. Returns 0 or an
 * errno value. */
int home_entry_rank(const char *entry, int64_t *ret);

/* Rank an entry without a HOME_FACT_REMOVAL by its size instead, once, unless the nodes have chosen
 * it as the original. The most recently written entry is often one that an upgrade has just made,
 * in which a server has only created its files.
 *
 * Such ranks follow those by time, so an earlier choice holds. A node of 0.11.0 would therefore
 * always win: call this only once there can be none. With is_forced, it applies to any entry.
 * Returns 0 or an errno value. */
int home_entry_rank_by_size(const char *entry, bool is_forced);

/* Replace the rank of an entry that has just been unpacked. Returns 0 or an errno value. */
int home_entry_set_rank(const char *entry, int64_t rank);

/* Return the total size of a user's files in the entry, or of some of them if there are many. */
int64_t home_entry_measure(const char *entry);

/* Return whether a path, relative to "home", is that of a cache. */
bool home_path_is_cache(const char *path);

/* Delete the contents of "tmp" and of the caches in "home", as far as possible. */
void home_entry_clear_caches(const char *entry);

/* Give the entry a name that begins with HOME_DISCARDED_PREFIX, and write its path to ret. No new
 * process can use it then, and the next sweep deletes it. Returns 0 or an errno value. */
int home_entry_discard(const char *entry, char ret[PATH_MAX]);

/* Give the entry a name that begins with HOME_WITHHELD_PREFIX. No new process can use it then, but
 * its files are kept. Returns 0 or an errno value. */
int home_entry_withhold(const char *entry);

/* Likewise with HOME_SET_ASIDE_PREFIX, and write its path to ret. */
int home_entry_set_aside(const char *entry, char ret[PATH_MAX]);

/* Delete a whole entry. Returns 0 or an errno value; the facts remain if any files do. */
int home_entry_delete(const char *entry);

#endif
