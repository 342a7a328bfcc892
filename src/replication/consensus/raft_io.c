/* The raft_io implementation given to libraft. It forwards storage operations to the disk backend
 * and provides networking and time itself.
 *
 * libraft aborts the process when an I/O function fails, and its disk backend retries some failed
 * writes forever. This layer reports failures through the fatal-error callback instead and leaves
 * the request pending, so a node that cannot trust its disk sends nothing further. Pending requests
 * are canceled on close to release their memory. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/consensus/internal.h"
#include "replication/consensus/snapshot_record.h"

/* A log append forwarded to the disk backend. */
struct shim_append {
	struct raft_io_append request;       /* passed to the disk backend */
	struct raft_io_append *raft_request; /* libraft's original request */
	raft_io_append_cb cb;
	struct consensus *c;
	struct queue link; /* queued after a failure, to be canceled on close */
};

/* A snapshot write forwarded to the disk backend. */
struct shim_put {
	struct raft_io_snapshot_put request;
	struct raft_io_snapshot_put *raft_request;
	raft_io_snapshot_put_cb cb;
	struct consensus *c;
};

static struct consensus *consensus_from_io(struct raft_io *io)
{
	return CONTAINER_OF(io, struct consensus, io);
}

/* disk->data points to the struct raft, as libraft's libuv backend expects. */
static struct consensus *consensus_from_disk(struct raft_io *disk)
{
	return CONTAINER_OF(disk->data, struct consensus, raft);
}

static int report_disk_failure(struct consensus *c, const char *context)
{
	char reason[sizeof c->start_error];

	snprintf(reason, sizeof reason, "%s: %s", context, c->disk->errmsg);
	consensus_fatal(c, reason);
	return 0;
}

static int shim_init_cb(struct raft_io *io, raft_id id, const char *address)
{
	struct consensus *c = consensus_from_io(io);
	int rv;

	c->disk->data = &c->raft;
	rv = c->disk->init(c->disk, id, address);
	if (rv != 0)
		memcpy(io->errmsg, c->disk->errmsg, sizeof io->errmsg);
	return rv;
}

static void disk_closed(struct raft_io *disk)
{
	struct consensus *c = consensus_from_disk(disk);

	c->io_closed_cb(&c->io);
}

static void shim_close(struct raft_io *io, raft_io_close_cb cb)
{
	struct consensus *c = consensus_from_io(io);

	c->io_closed_cb = cb;
	chunks_close(c);
	send_window_cancel_all(c);
	QUEUE_EACH (struct shim_append, a, &c->failed_appends, link) {
		queue_remove(&a->link);
		a->cb(a->raft_request, RAFT_CANCELED);
		free(a);
	}
	c->disk->close(c->disk, disk_closed);
}

static void loaded_free(struct raft_snapshot *snapshot, struct raft_entry *entries, size_t n)
{
	void *batch = NULL;
	size_t i;

	for (i = 0; i < n; i++) {
		if (entries[i].batch != batch) {
			batch = entries[i].batch;
			raft_free(batch);
		}
	}
	raft_free(entries);
	snapshot_record_free(snapshot);
}

static bool is_sole_voter(const struct raft_configuration *conf, raft_id id)
{
	const struct raft_server *self = configuration_find(conf, id);

	return self != NULL && self->role == RAFT_VOTER && configuration_voter_count(conf) == 1;
}

static bool is_member(const struct raft_configuration *conf, raft_id id)
{
	return configuration_find(conf, id) != NULL;
}

/* Return true if this node has a role in the newest loaded configuration. */
static bool loaded_as(const struct consensus *c, const struct loaded_state *l,
                      bool (*has_role)(const struct raft_configuration *conf, raft_id id))
{
	struct raft_configuration conf;
	bool found;
	size_t i = l->n;

	while (i > 0 && l->entries[i - 1].type != RAFT_CHANGE)
		i--;
	if (i == 0)
		return l->snapshot != NULL &&
		       has_role(&l->snapshot->configuration, c->config.raft_id);
	raft_configuration_init(&conf);
	if (raft_configuration_decode(&l->entries[i - 1].buf, &conf) != 0)
		return false;
	found = has_role(&conf, c->config.raft_id);
	raft_configuration_close(&conf);
	return found;
}

/* libraft makes a sole voter leader immediately, in its previous term. Entries that it sent to
 * learners but did not persist could then conflict with new entries of the same index and term.
 * Start a new term to prevent that. */
static int bump_term_if_sole_voter(struct consensus *c, const struct loaded_state *l,
                                   raft_term *term, raft_id *vote)
{
	int rv;

	if (l->term == 0 || !loaded_as(c, l, is_sole_voter))
		return 0;
	rv = c->disk->set_term(c->disk, l->term + 1);
	if (rv != 0)
		return rv;
	*term = l->term + 1;
	*vote = 0;
	return 0;
}

/* A log may begin below the minimum, but must not end there. The node tells this refusal from
 * corruption by store_unsupported_version(), and leaves the log in place. */
static bool accept_state_version(struct consensus *c, const struct loaded_state *loaded)
{
	const uint64_t version = fsm_loaded_state_version(loaded);

	c->loaded_version = (uint32_t)version;
	if (version == STATE_VERSION_NONE || version >= c->config.min_state_version)
		return true;
	/* A node that stopped while it was joining has only the beginning of the cluster's log. */
	if (!loaded_as(c, loaded, is_member))
		return true;
	store_reject_version(c->store, (uint32_t)version);
	snprintf(c->disk->errmsg, sizeof c->disk->errmsg, "the log's state version is too old");
	return false;
}

uint32_t consensus_loaded_state_version(const struct consensus *c)
{
	return c->loaded_version;
}

/* libraft asserts that loaded data is valid, but a corrupt directory must not abort the node.
 * libraft dictates the signature. NOLINTNEXTLINE(readability-function-size) */
static int shim_load(struct raft_io *io, raft_term *term, raft_id *vote,
                     struct raft_snapshot **snapshot, raft_index *start,
                     struct raft_entry *entries[], size_t *n)
{
	struct consensus *c = consensus_from_io(io);
	struct loaded_state loaded;
	const char *reason;
	unsigned i;
	int rv;

	rv = c->disk->load(c->disk, term, vote, snapshot, start, entries, n);
	if (rv != 0)
		goto err;
	loaded.term = *term;
	loaded.vote = *vote;
	loaded.snapshot = *snapshot;
	loaded.start = *start;
	loaded.entries = *entries;
	loaded.n = *n;
	if (validate_loaded_state(&loaded, &reason) != ST_OK) {
		snprintf(c->disk->errmsg, sizeof c->disk->errmsg, "invalid Raft log: %s", reason);
		rv = RAFT_CORRUPT;
		goto err_loaded;
	}
	if (commit_checkpoint_verify(c, &loaded) != ST_OK || !accept_state_version(c, &loaded)) {
		rv = RAFT_CORRUPT;
		goto err_loaded;
	}
	if (*snapshot != NULL) {
		c->loaded_term = (*snapshot)->term;
		c->loaded_index = (*snapshot)->index;
		rv = RAFT_NOMEM;
		if (snapshot_record_copy(*snapshot, &c->snapshotter.record) != ST_OK)
			goto err_loaded;
	}
	rv = bump_term_if_sole_voter(c, &loaded, term, vote);
	if (rv != 0)
		goto err_loaded;
	/* Store the unchanged vote twice to create both metadata files, so that a full disk cannot
	 * prevent recording a vote later. */
	for (i = 0; i < 2; i++) {
		rv = c->disk->set_vote(c->disk, *vote);
		if (rv != 0)
			goto err_loaded;
	}
	c->loaded_vote = *vote;
	c->loaded_vote_term = *term;
	return 0;
err_loaded:
	loaded_free(*snapshot, *entries, *n);
	*snapshot = NULL;
	*entries = NULL;
	*n = 0;
err:
	memcpy(io->errmsg, c->disk->errmsg, sizeof io->errmsg);
	return rv;
}

static void disk_tick(struct raft_io *disk)
{
	(void)disk; /* consensus_tick() drives libraft's timers instead */
}

static void disk_recv(struct raft_io *disk, struct raft_message *message)
{
	(void)disk;
	(void)message;
	assert(0); /* the disk backend has no network */
}

static int shim_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick_cb,
                      raft_io_recv_cb recv_cb)
{
	struct consensus *c = consensus_from_io(io);
	int rv;

	(void)msecs;
	c->tick_cb = tick_cb;
	c->recv_cb = recv_cb;
	rv = c->disk->start(c->disk, DISK_TICK_MS, disk_tick, disk_recv);
	if (rv != 0)
		memcpy(io->errmsg, c->disk->errmsg, sizeof io->errmsg);
	io->capacity = c->disk->capacity;
	return rv;
}

static int shim_bootstrap(struct raft_io *io, const struct raft_configuration *conf)
{
	struct consensus *c = consensus_from_io(io);

	return c->disk->bootstrap(c->disk, conf);
}

static int shim_set_term(struct raft_io *io, raft_term term)
{
	struct consensus *c = consensus_from_io(io);

	if (c->failed)
		return 0;
	return c->disk->set_term(c->disk, term) == 0
	           ? 0
	           : report_disk_failure(c, "cannot store the term");
}

static int shim_set_vote(struct raft_io *io, raft_id id)
{
	struct consensus *c = consensus_from_io(io);

	if (c->failed)
		return 0;
	return c->disk->set_vote(c->disk, id) == 0
	           ? 0
	           : report_disk_failure(c, "cannot store the vote");
}

static void append_done(struct raft_io_append *request, int status)
{
	struct shim_append *a = CONTAINER_OF(request, struct shim_append, request);
	struct consensus *c = a->c;

	if (status != 0 && !c->closing) {
		report_disk_failure(c, "cannot write the log");
		queue_push(&c->failed_appends, &a->link);
		return;
	}
	libraft_enter(c);
	a->cb(a->raft_request, status);
	free(a);
	libraft_leave(c);
}

/* libraft leaves the 8-byte payload of a barrier entry uninitialized. Zero it so that old memory
 * contents do not leak to disk or to peers. */
static void clear_barriers(const struct raft_entry entries[], unsigned n)
{
	unsigned i;

	for (i = 0; i < n; i++) {
		if (entries[i].type == RAFT_BARRIER)
			memset(entries[i].buf.base, 0, entries[i].buf.len);
	}
}

static int shim_append(struct raft_io *io, struct raft_io_append *request,
                       const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	struct consensus *c = consensus_from_io(io);
	struct shim_append *a = calloc(1, sizeof *a);

	if (a == NULL)
		return RAFT_NOMEM;
	a->raft_request = request;
	a->cb = cb;
	a->c = c;
	queue_init(&a->link);
	clear_barriers(entries, n);
	send_window_on_append(c, entries, n);
	if (c->failed) {
		queue_push(&c->failed_appends, &a->link);
		return 0;
	}
	if (c->disk->append(c->disk, &a->request, entries, n, append_done) != 0) {
		report_disk_failure(c, "cannot write the log");
		queue_push(&c->failed_appends, &a->link);
	}
	return 0;
}

static int shim_truncate(struct raft_io *io, raft_index index)
{
	struct consensus *c = consensus_from_io(io);

	if (c->failed)
		return 0;
	return c->disk->truncate(c->disk, index) == 0
	           ? 0
	           : report_disk_failure(c, "cannot truncate the log");
}

/* A failed snapshot write is not reported to libraft, which would abort. The request is leaked,
 * since the process must exit anyway. */
static void snapshot_put_done(struct raft_io_snapshot_put *request, int status)
{
	struct shim_put *p = CONTAINER_OF(request, struct shim_put, request);
	struct consensus *c = p->c;

	if (status != 0 && !c->closing) {
		report_disk_failure(c, "cannot store a snapshot");
		return;
	}
	libraft_enter(c);
	p->cb(p->raft_request, c->closing ? RAFT_CANCELED : status);
	free(p);
	libraft_leave(c);
}

static int shim_snapshot_put(struct raft_io *io, unsigned trailing,
                             struct raft_io_snapshot_put *request,
                             const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct consensus *c = consensus_from_io(io);
	struct shim_put *p;
	int rv;

	if (snapshotter_awaits_put(c))
		return snapshotter_put(c, trailing, request, snapshot, cb);
	snapshotter_set_record(c, snapshot);
	p = calloc(1, sizeof *p);
	if (p == NULL)
		return RAFT_NOMEM;
	p->raft_request = request;
	p->cb = cb;
	p->c = c;
	rv = c->disk->snapshot_put(c->disk, trailing, &p->request, snapshot, snapshot_put_done);
	if (rv != 0) {
		free(p);
		report_disk_failure(c, "cannot store a snapshot");
	}
	return rv;
}

/* Complete the request at once, from memory; see snapshot_record.h. libraft mishandles both ways
 * of reporting an error, so the request is leaked if the process must exit. */
static int shim_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *request,
                             raft_io_snapshot_get_cb cb)
{
	struct consensus *c = consensus_from_io(io);
	struct raft_snapshot *copy = NULL;

	if (c->snapshotter.record != NULL &&
	    snapshot_record_copy(c->snapshotter.record, &copy) == ST_OK)
		cb(request, copy, 0);
	else
		consensus_fatal(c, "out of memory while sending a snapshot");
	return 0;
}

static raft_time shim_time(struct raft_io *io)
{
	return (raft_time)consensus_now_ms(consensus_from_io(io));
}

static int shim_random(struct raft_io *io, int min, int max)
{
	return (int)prng_range(&consensus_from_io(io)->prng, min, max);
}

void io_shim_init(struct consensus *c)
{
	struct raft_io *io = &c->io;

	memset(io, 0, sizeof *io);
	io->version = 2;
	io->init = shim_init_cb;
	io->close = shim_close;
	io->load = shim_load;
	io->start = shim_start;
	io->bootstrap = shim_bootstrap;
	io->set_term = shim_set_term;
	io->set_vote = shim_set_vote;
	io->append = shim_append;
	io->truncate = shim_truncate;
	io->snapshot_put = shim_snapshot_put;
	io->snapshot_get = shim_snapshot_get;
	io->send = io_shim_send;
	io->time = shim_time;
	io->random = shim_random;
	queue_init(&c->failed_appends);
}
