#include "replication/replica/consistency.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { BUCKETS_BYTES = STORE_BUCKETS * sizeof(uint64_t) };

struct consistency_check *consistency_check_new(uint64_t number)
{
	struct consistency_check *check = calloc(1, sizeof *check);

	if (check == NULL)
		return NULL;
	check->number = number;
	check->reference = SIZE_MAX;
	return check;
}

static void free_objects(struct consistency_node *node)
{
	free(node->objects);
	node->objects = NULL;
	node->n_objects = 0;
	node->objects_valid = false;
}

void consistency_check_free(struct consistency_check *check)
{
	if (check == NULL)
		return;
	for (size_t i = 0; i < check->n; i++) {
		free(check->nodes[i].buckets);
		free_objects(&check->nodes[i]);
	}
	free(check);
}

struct consistency_node *consistency_check_add_node(struct consistency_check *check,
                                                    const char *name, bool reachable)
{
	struct consistency_node *node = &check->nodes[check->n++];

	assert(check->n <= MEMBERS_MAX && strlen(name) < sizeof node->name);
	memcpy(node->name, name, strlen(name) + 1);
	node->outcome = reachable ? CONSISTENCY_WAITING : CONSISTENCY_UNREACHABLE;
	return node;
}

struct consistency_node *consistency_check_find_node(struct consistency_check *check,
                                                     const char *name)
{
	for (size_t i = 0; i < check->n; i++) {
		if (strcmp(check->nodes[i].name, name) == 0)
			return &check->nodes[i];
	}
	return NULL;
}

enum status consistency_check_add_report(struct consistency_check *check, const char *name,
                                         const struct consistency_message *m)
{
	struct consistency_node *node = consistency_check_find_node(check, name);
	struct cursor list = m->list;
	struct cursor buckets = m->buckets;

	if (node == NULL || node->outcome != CONSISTENCY_WAITING || m->round != check->number ||
	    m->index != check->index)
		return ST_NOT_FOUND;
	node->n_corrupt_buckets = m->n_corrupt_buckets;
	node->sessions = m->sessions;
	for (node->n_corrupt_objects = 0; node->n_corrupt_objects < m->n; node->n_corrupt_objects++)
		node->corrupt_objects[node->n_corrupt_objects] = consistency_next_object(&list);
	if (m->checkpoint_status == CHECKPOINT_UNAVAILABLE) {
		node->outcome =
		    node->n_corrupt_buckets > 0 ? CONSISTENCY_CORRUPT : CONSISTENCY_NO_CHECKPOINT;
		return ST_OK;
	}
	node->buckets = malloc(BUCKETS_BYTES);
	if (node->buckets == NULL)
		return ST_NOMEM;
	for (unsigned i = 0; i < STORE_BUCKETS; i++)
		node->buckets[i] = consistency_next_u64(&buckets);
	node->digest = m->digest;
	node->meta_digest = m->meta_digest;
	node->outcome = node->n_corrupt_buckets > 0 ? CONSISTENCY_CORRUPT : CONSISTENCY_EQUAL;
	return ST_OK;
}

bool consistency_check_is_waiting(const struct consistency_check *check)
{
	for (size_t i = 0; i < check->n; i++) {
		if (check->nodes[i].outcome == CONSISTENCY_WAITING)
			return true;
	}
	return false;
}

/* --- Evaluation ------------------------------------------------------------------------------ */

static bool digests_equal(const struct consistency_node *a, const struct consistency_node *b)
{
	return a->buckets != NULL && b->buckets != NULL && a->digest == b->digest &&
	       a->meta_digest == b->meta_digest &&
	       memcmp(a->buckets, b->buckets, BUCKETS_BYTES) == 0;
}

static bool is_healthy_voter(const struct consistency_node *node)
{
	return node->voter && node->buckets != NULL && node->n_corrupt_buckets == 0;
}

static void select_reference(struct consistency_check *check)
{
	for (size_t i = 0; i < check->n; i++) {
		size_t agreeing = 0;

		check->n_voters += check->nodes[i].voter;
		for (size_t k = 0; is_healthy_voter(&check->nodes[i]) && k < check->n; k++)
			agreeing += is_healthy_voter(&check->nodes[k]) &&
			            digests_equal(&check->nodes[i], &check->nodes[k]);
		if (agreeing > check->agreeing) {
			check->agreeing = agreeing;
			check->reference = i;
		}
	}
	check->majority = check->agreeing > check->n_voters / 2;
}

static bool bucket_differs(const struct consistency_check *check, unsigned bucket)
{
	const struct consistency_node *reference = &check->nodes[check->reference];

	for (size_t i = 0; i < check->n; i++) {
		if (check->nodes[i].buckets != NULL &&
		    check->nodes[i].buckets[bucket] != reference->buckets[bucket])
			return true;
	}
	return false;
}

static void find_divergent_buckets(struct consistency_check *check)
{
	for (unsigned b = 0; check->reference != SIZE_MAX && b < STORE_BUCKETS; b++) {
		if (!bucket_differs(check, b))
			continue;
		if (check->n_buckets < CONSISTENCY_BUCKETS_MAX)
			check->buckets[check->n_buckets++] = b;
		check->differing++;
	}
}

static void add_finding(struct consistency_check *check, const struct consistency_finding *finding)
{
	if (check->n_findings < CONSISTENCY_FINDINGS_MAX)
		check->findings[check->n_findings++] = *finding;
}

static void record_corrupt_objects(struct consistency_check *check, size_t node_index)
{
	const struct consistency_node *node = &check->nodes[node_index];

	for (size_t i = 0; i < node->n_corrupt_objects; i++) {
		const struct consistency_finding finding = {
		    .node = node_index,
		    .fault = OBJECT_FAULT_CORRUPT,
		    .bucket = store_bucket_of(&node->corrupt_objects[i].id),
		    .kind = node->corrupt_objects[i].kind,
		    .id = node->corrupt_objects[i].id};

		add_finding(check, &finding);
	}
}

void consistency_check_evaluate(struct consistency_check *check)
{
	select_reference(check);
	check->equal = true;
	for (size_t i = 0; i < check->n; i++) {
		struct consistency_node *node = &check->nodes[i];

		if (node->outcome == CONSISTENCY_WAITING)
			node->outcome = CONSISTENCY_NO_REPLY;
		if (node->outcome == CONSISTENCY_EQUAL &&
		    (check->reference == SIZE_MAX ||
		     !digests_equal(node, &check->nodes[check->reference])))
			node->outcome = CONSISTENCY_DIVERGED;
		if (node->outcome == CONSISTENCY_DIVERGED && check->reference != SIZE_MAX)
			check->meta_differs |=
			    node->meta_digest != check->nodes[check->reference].meta_digest;
		if (node->outcome >= CONSISTENCY_EQUAL)
			check->compared++;
		if (node->outcome > CONSISTENCY_EQUAL)
			check->equal = false;
		record_corrupt_objects(check, i);
	}
	find_divergent_buckets(check);
}

bool consistency_check_needs_resync(const struct consistency_check *check,
                                    const struct consistency_node *node)
{
	return check->majority && node->outcome > CONSISTENCY_EQUAL;
}

size_t consistency_check_agreeing_voters(const struct consistency_check *check,
                                         uint64_t ids[MEMBERS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; check->reference != SIZE_MAX && i < check->n; i++) {
		const struct consistency_node *node = &check->nodes[i];

		if (is_healthy_voter(node) && digests_equal(node, &check->nodes[check->reference]))
			ids[n++] = node->raft_id;
	}
	return n;
}

/* --- Object comparison ----------------------------------------------------------------------- */

enum status consistency_check_add_objects(struct consistency_check *check, const char *name,
                                          const struct consistency_message *m)
{
	struct consistency_node *node = consistency_check_find_node(check, name);
	struct cursor list = m->list;

	if (node == NULL || node->buckets == NULL || m->round != check->number)
		return ST_NOT_FOUND;
	free_objects(node);
	node->objects = malloc((m->n + 1) * sizeof *node->objects);
	if (node->objects == NULL)
		return ST_NOMEM;
	for (size_t i = 0; i < m->n; i++)
		node->objects[i] = consistency_next_object(&list);
	node->n_objects = m->n;
	/* If the bucket has changed since the checkpoint, differences may be due to later
	 * writes. */
	node->objects_valid = m->digest == node->buckets[m->bucket];
	return ST_OK;
}

/* Record the objects in which one node differs from the reference replica. Both lists are sorted by
 * ID. */
static void compare_objects(struct consistency_check *check, size_t node_index, unsigned bucket)
{
	const struct consistency_node *reference = &check->nodes[check->reference];
	const struct consistency_node *node = &check->nodes[node_index];
	size_t a = 0;
	size_t b = 0;

	while (a < node->n_objects || b < reference->n_objects) {
		struct consistency_finding finding = {.node = node_index, .bucket = bucket};
		const struct object_digests *o = &node->objects[a];
		int order = 1;

		if (a < node->n_objects)
			order = b == reference->n_objects
			            ? -1
			            : memcmp(o->id.bytes, reference->objects[b].id.bytes,
			                     SESSION_ID_BYTES);
		if (order == 0)
			finding.fault = OBJECT_FAULT_MISMATCH;
		else
			finding.fault = order < 0 ? OBJECT_FAULT_EXTRA : OBJECT_FAULT_MISSING;
		if (order > 0)
			o = &reference->objects[b];
		finding.id = o->id;
		finding.kind = o->kind;
		if (order != 0 || o->digest != reference->objects[b].digest)
			add_finding(check, &finding);
		a += order <= 0;
		b += order >= 0;
	}
}

void consistency_check_compare_bucket(struct consistency_check *check, unsigned bucket)
{
	for (size_t i = 0; check->reference != SIZE_MAX && i < check->n; i++) {
		if (i != check->reference && check->nodes[i].objects_valid &&
		    check->nodes[check->reference].objects_valid)
			compare_objects(check, i, bucket);
	}
	for (size_t i = 0; i < check->n; i++)
		free_objects(&check->nodes[i]);
}

const char *consistency_outcome_name(enum consistency_outcome outcome)
{
	static const char *const names[] = {
	    [CONSISTENCY_UNREACHABLE] = "unreachable",
	    [CONSISTENCY_WAITING] = "waiting",
	    [CONSISTENCY_NO_REPLY] = "silent",
	    [CONSISTENCY_NO_CHECKPOINT] = "later_state",
	    [CONSISTENCY_EQUAL] = "equal",
	    [CONSISTENCY_DIVERGED] = "differs",
	    [CONSISTENCY_CORRUPT] = "damaged",
	};

	return names[outcome];
}

const char *consistency_fault_name(enum consistency_fault fault)
{
	static const char *const names[] = {
	    [OBJECT_FAULT_CORRUPT] = "memory_corruption",
	    [OBJECT_FAULT_MISMATCH] = "differs",
	    [OBJECT_FAULT_MISSING] = "missing",
	    [OBJECT_FAULT_EXTRA] = "extra",
	};

	return names[fault];
}
