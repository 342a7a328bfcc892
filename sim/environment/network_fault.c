/* Injection and healing of faults in the simulated network. */
#include "sim/environment/network_internal.h"

#include "sim/environment/member.h"

/* Retransmit the packets held up by a partition, after a random delay that models TCP backoff. */
static void schedule_retransmit(struct world *w, unsigned from, unsigned to)
{
	struct network *net = w->net;
	struct conn *c = pair_of(net, from, to)->conn;

	net->paths[from][to].healed_us = w->now_us + prng_range(&net->random, 0, RTO_MAX_US);
	if (c == NULL)
		return;
	for (unsigned class = 0; class < N_CLASSES; class ++) {
		struct queue *pos;
		struct queue *after;

		QUEUE_EACH (pos, after, &c->streams[end_index(from, to)].packets[class])
			world_schedule(w, net->paths[from][to].healed_us, EVENT_PACKET, c->id,
			               net_stream_id(from, to, class));
	}
}

void network_partition(struct world *w, unsigned from, unsigned to, int delta)
{
	struct net_path *path = &w->net->paths[from][to];

	path->partitions += delta;
	assert(path->partitions >= 0);
	if (delta > 0)
		pair_of(w->net, from, to)->dial_failed = true;
	else if (path->partitions == 0)
		schedule_retransmit(w, from, to);
}

void network_reject(struct world *w, unsigned a, unsigned b, int delta)
{
	struct node_pair *pair = pair_of(w->net, a, b);

	pair->rejecting += delta;
	assert(pair->rejecting >= 0);
	if (delta > 0) {
		pair->dial_failed = true;
		conn_break(w, a, b);
	}
}

void network_slow(struct world *w, unsigned from, unsigned to, int64_t delta_us)
{
	w->net->paths[from][to].slow_us += delta_us;
}

void network_loss(struct world *w, unsigned from, unsigned to, int percent)
{
	w->net->paths[from][to].loss += percent;
}

void network_corrupt(struct world *w, unsigned from, unsigned to, int delta)
{
	w->net->paths[from][to].corrupt += delta;
}

void network_reorder(struct world *w, unsigned from, unsigned to, int64_t delta_us)
{
	w->net->paths[from][to].reorder_us += delta_us;
}

void network_duplicate(struct world *w, unsigned from, unsigned to, int delta)
{
	w->net->paths[from][to].duplicate += delta;
}

/* Both nodes detect the reset, possibly at different times. Packets in flight are lost. */
void network_reset(struct world *w, unsigned a, unsigned b)
{
	struct node_pair *pair = pair_of(w->net, a, b);

	if (pair->conn == NULL)
		return;
	if (prng_next(&w->net->random) & 1) {
		conn_break(w, a, b);
		return;
	}
	net_stream_clear(&pair->conn->streams[end_index(a, b)]);
	conn_end_down(w, pair->conn, a, b, conn_breaks_with_fin(w->net, a, b));
	conn_send_close(w, pair->conn, a, b, conn_breaks_with_fin(w->net, a, b));
}

void network_heal(struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		for (unsigned j = 0; j < w->n; j++) {
			struct net_path *path = &w->net->paths[i][j];
			bool was_partitioned = path->partitions > 0;

			if (i == j)
				continue;
			path->partitions = 0;
			path->slow_us = 0;
			path->loss = 0;
			path->corrupt = 0;
			path->duplicate = 0;
			path->reorder_us = 0;
			pair_of(w->net, i, j)->rejecting = 0;
			if (was_partitioned)
				schedule_retransmit(w, i, j);
		}
	}
}

bool network_link_healthy(const struct world *w, unsigned a, unsigned b)
{
	const struct net_path *forward = &w->net->paths[a][b];
	const struct net_path *reverse = &w->net->paths[b][a];

	return network_can_connect(w, a, b) && member_linked(w, a, b) && forward->slow_us == 0 &&
	       reverse->slow_us == 0 && forward->loss == 0 && reverse->loss == 0 &&
	       forward->corrupt == 0 && reverse->corrupt == 0;
}
