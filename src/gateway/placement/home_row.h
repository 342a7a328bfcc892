/* The rows of the three tables that record where homes are. home_table.h has the overview. No I/O,
 * and any thread.
 *
 *   homes           OWNER/SERVER       struct home_row
 *   home_members    NAME               struct home_member
 *   home_deletions  OWNER/SERVER/RANK  struct home_deletion
 *
 * A deletion without a server deletes nothing; see home_table_record_lost_removal(). */
#ifndef GATEWAY_PLACEMENT_HOME_ROW_H
#define GATEWAY_PLACEMENT_HOME_ROW_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "replication/table/table.h"
#include "upstream/home_disk.h"
#include "upstream/provider/home_status.h"

/* Sizes of keys, including the NUL. */
enum {
	HOME_KEY_SIZE = HOME_OWNER_SIZE + HOME_SERVER_SIZE,
	HOME_DELETION_KEY_SIZE = HOME_KEY_SIZE + 17,
};

/* Where a home or its copy is. Both fields are 0 for nowhere. */
struct home_place {
	uint32_t member; /* a home_member_id() */
	uint64_t disk;
};

/* One user's files for one server, or those of a "cluster" server. */
struct home_row {
	struct home_name name;
	char user[HOME_USER_SIZE]; /* for operators; "" for a "cluster" server */
	int64_t removal_ms;        /* tells the holders of a user's name apart */
	uint64_t revision;         /* of the stored row, or 0 if there is none */

	struct home_place original; /* nowhere if the files are lost, and there are no new ones */
	int64_t rank;               /* identifies the original among the entries of all disks */
	/* Grows whenever another home becomes the original, also from one row to its successor. It
	 * is at least the agreed Unix time of that change, so a restore does not repeat a value. */
	uint64_t generation;
	/* The original is the newest pack on its disk, and is unpacked when it is first needed. */
	bool is_packed;
	/* The original was imported, and gives way to a home with a lower rank. */
	bool is_provisional;
	uint32_t imported_bytes; /* its size then, if it is from 0.10.0; saturates */

	struct home_place copy;
	uint32_t stand_in; /* the member whose home is used while the original is out of reach */

	int64_t former_rank; /* of the previous original, or 0 if unknown */
	/* That one is gone, and wins if it turns up while the present one is unchanged. */
	bool may_return;
	uint32_t claimant; /* the member on which it has turned up, or 0 */

	enum home_loss loss;
	int64_t loss_ms;         /* Unix time */
	int64_t loss_generation; /* of the pack from which it was restored */
	bool has_set_aside; /* files that the model has seen without a warning were set aside */
	int64_t told_ms;    /* when a result first said what these fields say, or 0 */
};

/* A node that has, or last had, a disk with homes. */
struct home_member {
	char name[HOME_NODE_SIZE];
	uint32_t id; /* home_member_id() of the name */
	uint64_t disk;
	uint64_t process;  /* its latest, which may have ended */
	bool is_retired;   /* an operator is removing it */
	bool has_reported; /* that process has found a row for each of its homes */
	uint64_t revision;
};

/* An operator's deletion of the entries of a home that have one of two ranks. */
struct home_deletion {
	int64_t rank;
	int64_t former_rank; /* or 0 */
	uint64_t generation; /* packs up to this one are deleted too; 0 for none */
};

/* Return the number by which rows refer to the member with this name. It is never 0. */
uint32_t home_member_id(const char *name);

/* Return whether two names are the same. */
bool home_names_equal(const struct home_name *a, const struct home_name *b);

/* Return whether a pack is later than the one from which a row's home was restored. Packs of
 * different generations may come from different clocks, so their times are not compared. */
bool home_row_lacks_pack(const struct home_row *row, uint64_t generation, int64_t time_ms);

/* Write the key of a home's row, and return ret. */
const char *home_row_key(const struct home_name *name, char ret[HOME_KEY_SIZE]);
/* Store the name in such a key in *ret. Returns false if it is malformed. */
CHECKED bool home_row_parse_key(struct bytes_view key, struct home_name *ret);
/* Append the value of a row to out. */
void home_row_encode(const struct home_row *row, struct buf *out);
/* Decode a row of homes_table. Returns false if it is malformed. Trailing bytes are ignored. */
CHECKED bool home_row_decode(const struct table_row *stored, struct home_row *ret);

/* Like home_row_encode() and home_row_decode(), for home_members_table. */
void home_member_encode(const struct home_member *member, struct buf *out);
CHECKED bool home_member_decode(const struct table_row *stored, struct home_member *ret);

/* Like home_row_key(), home_row_encode() and home_row_decode(), for home_deletions_table. */
const char *home_deletion_key(const struct home_name *name, int64_t rank,
                              char ret[HOME_DELETION_KEY_SIZE]);
void home_deletion_encode(const struct home_deletion *deletion, struct buf *out);
CHECKED bool home_deletion_decode(const struct table_row *stored, struct home_deletion *ret);

#endif
