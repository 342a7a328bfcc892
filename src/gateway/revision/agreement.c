#include "gateway/revision/agreement.h"

#include <assert.h>
#include <string.h>

enum { PEER_LIFETIME_US = 5000000 };

/* A kubelet updates a mounted ConfigMap up to about 90 s after it has changed. */
static const int64_t grace_us[REVISION_PARTS] = {120000000, 10000000};

const char *agreement_part_name(enum revision_part part)
{
	return part == REVISION_SERVERS ? "servers" : "rules";
}

static bool has_expired(const struct agreement_peer *peer, int64_t now_us)
{
	return now_us - peer->entry.touched_us >= PEER_LIFETIME_US;
}

struct agreement_peer *agreement_touch(struct agreement *a, uint64_t process, int64_t now_us)
{
	struct agreement_peer *peer = peer_table_find(&a->peers, process);

	if (peer != NULL && has_expired(peer, now_us))
		*peer = (struct agreement_peer){.entry = peer->entry};
	return peer_table_touch(&a->peers, process, now_us, sizeof *peer);
}

void agreement_compare(struct agreement_peer *peer, enum revision_part part, bool differs,
                       int64_t now_us)
{
	if (!differs || peer->differs_since_us[part] == 0)
		peer->differs_since_us[part] = differs ? now_us : 0;
	peer->compared_us[part] = now_us;
}

bool agreement_is_overdue(const struct agreement *a, enum revision_part part, int64_t now_us)
{
	for (const struct agreement_peer *p = a->peers.first; p != NULL; p = p->entry.next) {
		if (p->differs_since_us[part] != 0 &&
		    now_us - p->compared_us[part] <= PEER_LIFETIME_US &&
		    p->compared_us[part] - p->differs_since_us[part] >= grace_us[part])
			return true;
	}
	return false;
}

bool agreement_rules_differ(const struct agreement *a, int64_t now_us)
{
	for (const struct agreement_peer *p = a->peers.first; p != NULL; p = p->entry.next) {
		if (p->has_rules && p->differs_since_us[REVISION_RULES] != 0 &&
		    !has_expired(p, now_us))
			return true;
	}
	return false;
}

/* A member that has just restarted has two entries, of which the later one counts. */
static const struct files_report *find_report(const struct agreement *a, const char *node,
                                              int64_t now_us)
{
	const struct agreement_peer *found = NULL;

	for (const struct agreement_peer *p = a->peers.first; p != NULL; p = p->entry.next) {
		if (has_expired(p, now_us) || strcmp(p->report.node, node) != 0)
			continue;
		if (found == NULL || p->entry.touched_us > found->entry.touched_us)
			found = p;
	}
	return found == NULL ? NULL : &found->report;
}

static bool is_new_member(const struct files_report *report)
{
	return report != NULL && report->states[REVISION_RULES] == FILE_OF_NEW_MEMBER;
}

static bool has_same_files(const struct files_report *report, const struct files_report *own)
{
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		if (own->digests[p] == 0 || report->digests[p] != own->digests[p])
			return false;
	}
	return true;
}

bool agreement_has_match(const struct agreement *a, const struct member_names *members,
                         const struct files_report *own, int64_t now_us)
{
	for (size_t i = 0; i < members->n; i++) {
		const struct files_report *report = find_report(a, members->names[i], now_us);

		if (report != NULL && !is_new_member(report) && has_same_files(report, own))
			return true;
	}
	return false;
}

bool agreement_is_first(const struct agreement *a, const struct member_names *members,
                        int64_t now_us)
{
	for (size_t i = 0; i < members->self; i++) {
		if (!is_new_member(find_report(a, members->names[i], now_us)))
			return false;
	}
	return true;
}

void agreement_describe_new_members(const struct agreement *a, const struct member_names *members,
                                    int64_t now_us, struct buf *ret)
{
	for (size_t i = 0; i < members->n; i++) {
		if (is_new_member(find_report(a, members->names[i], now_us)))
			buf_printf(ret, "; %s is new and serves nothing yet", members->names[i]);
	}
}

static const char *find_obstacle(const struct files_report *report, const struct files_report *own,
                                 enum revision_part part)
{
	if (report->states[part] == FILE_HAS_LITERALS)
		return "has literal values, which need secrets_key_file";
	if (report->states[part] == FILE_LACKS_KEY)
		return "would be encrypted with a key that this member lacks";
	if (report->states[part] != FILE_USABLE)
		return "is missing or invalid";
	if (own->states[part] != FILE_INVALID && report->digests[part] != own->digests[part])
		return "differs from this node's";
	return NULL;
}

bool agreement_can_adopt(const struct agreement *a, const struct member_names *members,
                         const struct files_report *own, int64_t now_us, struct buf *ret)
{
	const size_t len = ret->len;

	assert(own != NULL);
	for (size_t i = 0; i < members->n; i++) {
		const char *node = members->names[i];
		const struct files_report *report =
		    i == members->self ? own : find_report(a, node, now_us);

		if (is_new_member(report))
			continue;
		if (report == NULL)
			buf_printf(ret, "; %s has not reported its files", node);
		for (enum revision_part p = 0; report != NULL && p < REVISION_PARTS; p++) {
			const char *obstacle = find_obstacle(report, own, p);

			if (obstacle != NULL)
				buf_printf(ret, "; the %s file of %s %s", agreement_part_name(p),
				           node, obstacle);
		}
	}
	return members->n > 1 && ret->len == len && buf_status(ret) == ST_OK;
}
