#include "sim/stats.h"

#include <inttypes.h>

#define US_PER_HOUR 3.6e9

static void add_stats(struct sim_stats *s, const struct sim_stats *r)
{
	s->virtual_us += r->virtual_us;
	s->events += r->events;
	s->messages += r->messages;
	s->frames_relayed += r->frames_relayed;
	s->ops_ok += r->ops_ok;
	s->events_delivered += r->events_delivered;
	for (size_t i = 0; i < SIM_CALL_COUNTERS; i++)
		s->calls[i] += r->calls[i];
	s->ops_fail += r->ops_fail;
	s->ops_unknown += r->ops_unknown;
	s->reads_checked += r->reads_checked;
	s->writes_checked += r->writes_checked;
	s->histories += r->histories;
	s->undecided += r->undecided;
	s->lin_steps += r->lin_steps;
	s->takeovers += r->takeovers;
	if (r->takeovers > 0 &&
	    (s->takeovers == r->takeovers || r->margin_min_us < s->margin_min_us))
		s->margin_min_us = r->margin_min_us;
	for (unsigned i = 0; i < SIM_MARGIN_BUCKETS; i++)
		s->margins[i] += r->margins[i];
	s->commits += r->commits;
	s->elections += r->elections;
	s->orphaned += r->orphaned;
	s->membership_commands += r->membership_commands;
	s->membership_steps += r->membership_steps;
	s->standby_promotions += r->standby_promotions;
	s->old_copies += r->old_copies;
	s->removals += r->removals;
	s->rejected_entries += r->rejected_entries;
	s->rejected_snapshots += r->rejected_snapshots;
	s->rejected_starts += r->rejected_starts;
	s->snapshots += r->snapshots;
	s->chunks_stored += r->chunks_stored;
	s->chunks_reused += r->chunks_reused;
	s->chunks_read += r->chunks_read;
	s->fetches += r->fetches;
	s->fetches_done += r->fetches_done;
	s->fetches_abandoned += r->fetches_abandoned;
	s->fetches_interrupted += r->fetches_interrupted;
	for (unsigned i = 0; i < FAULT_KINDS; i++)
		s->faults[i] += r->faults[i];
}

void sim_summary_add(struct sim_summary *s, const struct plan *plan,
                     const struct run_result *result)
{
	struct sim_size_summary *size = &s->sizes[plan->nodes];

	if (result->failed && s->failed < SIM_FAILED_SEEDS_MAX)
		s->failed_seeds[s->failed] = plan->seed;
	s->n++;
	s->grown += plan->growth != PLAN_GROWTH_NONE;
	s->failed += result->failed;
	s->cpu_us += result->cpu_us;
	size->n++;
	size->failed += result->failed;
	size->virtual_us += result->stats.virtual_us;
	size->cpu_us += result->cpu_us;
	add_stats(&s->stats, &result->stats);
}

double sim_speedup(int64_t virtual_us, int64_t cpu_us)
{
	return (double)virtual_us / (double)(cpu_us > 0 ? cpu_us : 1);
}

/* Return the median fence margin, rounded up to a histogram bucket boundary. */
static double median_margin_ms(const struct sim_stats *s)
{
	uint64_t n = 0;
	unsigned i = 0;

	while (i < SIM_MARGIN_BUCKETS - 1 && 2 * (n + s->margins[i]) < s->takeovers)
		n += s->margins[i++];
	return (i + 1) * (double)SIM_MARGIN_BUCKET_US / 1000;
}

static void print_failed(const struct sim_summary *s, FILE *out)
{
	fprintf(out, "| failed | %" PRIu64, s->failed);
	for (uint64_t i = 0; i < s->failed && i < SIM_FAILED_SEEDS_MAX; i++)
		fprintf(out, "%s%" PRIu64, i == 0 ? ": seeds " : ", ", s->failed_seeds[i]);
	fprintf(out, " |\n");
}

static void print_calls(const struct sim_stats *t, FILE *out)
{
#define TEXT(name, text) text,
	static const char *const texts[] = {SIM_CALL_MAP(TEXT)};
#undef TEXT

	for (size_t i = 0; i < SIM_CALL_COUNTERS; i++)
		fprintf(out, "| MCP calls: %s | %" PRIu64 " |\n", texts[i], t->calls[i]);
}

static void print_totals(const struct sim_summary *s, uint64_t first, FILE *out)
{
	const struct sim_stats *t = &s->stats;

	fprintf(out, "| runs | |\n|---|---|\n");
	fprintf(out, "| seeds | %" PRIu64 " to %" PRIu64 " |\n", first, first + s->n - 1);
	print_failed(s, out);
	fprintf(out, "| virtual hours | %.1f |\n", (double)t->virtual_us / US_PER_HOUR);
	fprintf(out, "| times real time, on one core | %.0f |\n",
	        sim_speedup(t->virtual_us, s->cpu_us));
	fprintf(out, "| member messages | %" PRIu64 " |\n", t->messages);
	fprintf(out, "| gateway message frames relayed by the leader | %" PRIu64 " |\n",
	        t->frames_relayed);
	fprintf(out, "| elections won | %" PRIu64 " |\n", t->elections);
	fprintf(out, "| followers that detected their leader's exit | %" PRIu64 " |\n",
	        t->orphaned);
	fprintf(out, "| log entries committed | %" PRIu64 " |\n", t->commits);
	fprintf(out,
	        "| client operations: succeeded, rejected, unknown | %" PRIu64 ", %" PRIu64
	        ", %" PRIu64 " |\n",
	        t->ops_ok, t->ops_fail, t->ops_unknown);
	fprintf(out, "| events delivered to stream readers | %" PRIu64 " |\n", t->events_delivered);
	print_calls(t, out);
	fprintf(out,
	        "| replies checked for quorum confirmation: reads, writes | %" PRIu64 ", %" PRIu64
	        " |\n",
	        t->reads_checked, t->writes_checked);
	fprintf(out, "| client histories checked, undecided | %" PRIu64 ", %" PRIu64 " |\n",
	        t->histories, t->undecided);
	fprintf(out,
	        "| membership commands, membership steps, standby promotions, removed nodes that "
	        "stopped | %" PRIu64 ", %" PRIu64 ", %" PRIu64 ", %" PRIu64 " |\n",
	        t->membership_commands, t->membership_steps, t->standby_promotions, t->removals);
	fprintf(out,
	        "| snapshots taken; chunks stored, reused, read for a fetch | %" PRIu64 "; %" PRIu64
	        ", %" PRIu64 ", %" PRIu64 " |\n",
	        t->snapshots, t->chunks_stored, t->chunks_reused, t->chunks_read);
	fprintf(out,
	        "| snapshot fetches started, completed, abandoned, interrupted | %" PRIu64
	        ", %" PRIu64 ", %" PRIu64 ", %" PRIu64 " |\n",
	        t->fetches, t->fetches_done, t->fetches_abandoned, t->fetches_interrupted);
	fprintf(out,
	        "| state versions rejected by an older release: in the log, in a snapshot, at "
	        "startup | %" PRIu64 ", %" PRIu64 ", %" PRIu64 " |\n",
	        t->rejected_entries, t->rejected_snapshots, t->rejected_starts);
	fprintf(out,
	        "| runs that grew from one voter, with an old copy | %" PRIu64 ", %" PRIu64 " |\n",
	        s->grown, t->old_copies);
	fprintf(out, "| leaders replaced while partitioned | %" PRIu64 " |\n", t->takeovers);
	if (t->takeovers > 0)
		fprintf(out, "| fence margin: minimum, median | %.1f ms, %.0f ms |\n",
		        (double)t->margin_min_us / 1000, median_margin_ms(t));
}

static void print_sizes(const struct sim_summary *s, FILE *out)
{
	fprintf(out, "\n| nodes | runs | failed | virtual hours | times real time, on one core |\n"
	             "|---|---|---|---|---|\n");
	for (unsigned i = 1; i <= SIM_NODES_MAX; i++) {
		const struct sim_size_summary *z = &s->sizes[i];

		if (z->n == 0)
			continue;
		fprintf(out, "| %u | %" PRIu64 " | %" PRIu64 " | %.2f | %.0f |\n", i, z->n,
		        z->failed, (double)z->virtual_us / US_PER_HOUR,
		        sim_speedup(z->virtual_us, z->cpu_us));
	}
}

void sim_summary_print(const struct sim_summary *s, uint64_t first_seed, FILE *out)
{
	print_totals(s, first_seed, out);
	print_sizes(s, out);
	fprintf(out, "\n| fault | count | description |\n|---|---|---|\n");
	for (unsigned i = 0; i < FAULT_KINDS; i++)
		fprintf(out, "| %s | %" PRIu64 " | %s |\n", fault_kind_name(i), s->stats.faults[i],
		        fault_kind_description(i));
}

void sim_summary_print_line(const struct sim_summary *s, FILE *out)
{
	fprintf(out,
	        "%" PRIu64 " seeds, %" PRIu64 " failed, %.2f virtual hours, %.0f times real time\n",
	        s->n, s->failed, (double)s->stats.virtual_us / US_PER_HOUR,
	        sim_speedup(s->stats.virtual_us, s->cpu_us));
}
