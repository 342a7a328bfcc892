/* Elections, log replication and single-member changes among voters 0, 1 and 2. Node 3 is the
 * new incarnation of node 2 after disk loss. See lease.pml for timing.
 *
 * Every entry is a configuration change, since other entries need no additional rules. Steps are
 * atomic and may be delayed indefinitely. Votes count when cast, but the candidate may become
 * leader later. Entries replicate one at a time; stale messages would have no effect.
 *
 * Learners are omitted because they do not affect quorums. A leader need not commit an entry in
 * its own term before a change: that matters with four or more voters, and omitting it only
 * allows more behaviors.
 *
 * -DNAME disables a rule (tools/model.sh). -DTERMS and -DENTRIES set bounds.
 *
 * The rules, with the code in src/ that implements them:
 *
 * - EMPTY_DISK_KEEPS_ITS_NAME: An empty disk gets a new Raft ID (replication/cluster/admission.c).
 * - CHANGES_OVERLAP: The previous change must be committed (replication/consensus/change.c).
 * - TWO_MEMBERS_AT_ONCE: Each change affects one member (replication/consensus/change.c).
 * - OLD_CONFIGURATION_COUNTS: Quorums use the latest configuration
 *   (replication/consensus/consensus.c, libraft). */
#ifndef TERMS
#define TERMS 4
#endif
#ifndef ENTRIES
#define ENTRIES 5
#endif

#define N      4
#define NOBODY 4

#define FOLLOWER  0
#define CANDIDATE 1
#define LEADER    2

#define BIT(i) (1 << (i))
#define HAS(set, i) (((set) >> (i)) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3))
#define MAJORITY_OF(some, all) (2 * COUNT((some) & (all)) > COUNT(all))

byte term[N];  /* on disk */
byte voted[N]; /* on disk */
byte role[N];
byte votes[N];  /* set of votes received, including the candidate's own */
byte stored[N]; /* entries in the log, on disk */
byte entry_term[N * ENTRIES];
byte entry_conf[N * ENTRIES]; /* set of voters */
byte commit[N]; /* entries that a node knows to be committed */
byte alive;     /* set of existing nodes */

byte led[TERMS + 1]; /* leader of each term, plus one */
byte safe;           /* number of entries ever committed; their contents follow */
byte safe_term[ENTRIES];
byte safe_conf[ENTRIES];
byte safe_since[ENTRIES]; /* term in which each was committed */
byte k;              /* loop index; 0 between steps */
byte acks;

#define AT(i, at)    ((i) * ENTRIES + (at))
#define LAST_TERM(i) entry_term[AT(i, stored[i] - 1)]

/* The newest configuration in the log, committed or not. */
#define NEWEST(i) entry_conf[AT(i, stored[i] - 1)]

#ifdef OLD_CONFIGURATION_COUNTS
#define CONF(i) entry_conf[AT(i, commit[i] - 1)]
#else
#define CONF(i) NEWEST(i)
#endif

/* A change requires the previous one to be committed. */
#ifdef CHANGES_OVERLAP
#define MAY_CHANGE(i) 1
#else
#define MAY_CHANGE(i) (commit[i] == stored[i])
#endif

#define UP_TO_DATE(i, than) (stored[than] == 0 || (stored[i] > 0 && \
	(LAST_TERM(i) > LAST_TERM(than) || \
	 (LAST_TERM(i) == LAST_TERM(than) && stored[i] >= stored[than]))))

inline stand(i)
{
	d_step {
		HAS(alive, i) && role[i] != LEADER && stored[i] > 0 && HAS(CONF(i), i) &&
		term[i] < TERMS ->
		term[i]++;
		voted[i] = i;
		votes[i] = BIT(i);
		role[i] = CANDIDATE
	}
}

inline vote(i, by)
{
	d_step {
		HAS(alive, i) && HAS(alive, by) && role[i] == CANDIDATE && UP_TO_DATE(i, by) &&
		HAS(CONF(i), by) &&
		(term[by] < term[i] || (term[by] == term[i] && voted[by] == NOBODY)) ->
		term[by] = term[i];
		voted[by] = i;
		role[by] = FOLLOWER;
		votes[by] = 0;
		votes[i] = votes[i] | BIT(by)
	}
}

inline win(i)
{
	d_step {
		HAS(alive, i) && role[i] == CANDIDATE && MAJORITY_OF(votes[i], CONF(i)) ->
		assert(/* one-leader */ led[term[i]] == 0);
		led[term[i]] = i + 1;
		role[i] = LEADER;
		votes[i] = 0;
		/* Every later leader has all committed entries. */
		k = 0;
		do
		:: k < safe && safe_since[k] > term[i] -> k++ /* committed in a later term */
		:: k < safe && safe_since[k] <= term[i] ->
			assert(/* completeness */ stored[i] > k &&
			       entry_term[AT(i, k)] == safe_term[k] &&
			       entry_conf[AT(i, k)] == safe_conf[k]);
			k++
		:: else -> break
		od;
		k = 0
	}
}

/* Copy the first entry after the common prefix and truncate the rest. */
inline append(i, to)
{
	d_step {
		HAS(alive, i) && HAS(alive, to) && role[i] == LEADER && term[to] <= term[i] &&
		HAS(NEWEST(i) | CONF(i), to) ->
		assert(/* one-leader */ term[to] < term[i] || role[to] != LEADER);
		if
		:: term[to] < term[i] -> term[to] = term[i]; voted[to] = NOBODY
		:: else
		fi
		role[to] = FOLLOWER;
		votes[to] = 0;
		k = 0;
		do
		:: k < stored[i] && k < stored[to] &&
		   entry_term[AT(i, k)] == entry_term[AT(to, k)] -> k++
		:: else -> break
		od;
		if
		:: k < stored[i] ->
			entry_term[AT(to, k)] = entry_term[AT(i, k)];
			entry_conf[AT(to, k)] = entry_conf[AT(i, k)];
			stored[to] = k + 1;
			k++;
			do
			:: k < ENTRIES ->
				entry_term[AT(to, k)] = 0;
				entry_conf[AT(to, k)] = 0;
				k++
			:: else -> break
			od
		:: else ->
			if
			:: commit[to] < commit[i] -> commit[to] = commit[i]
			:: else
			fi
		fi
		k = 0
	}
}

inline count_ack(i, by)
{
	if
	:: HAS(alive, by) && stored[by] >= stored[i] && LAST_TERM(i) == entry_term[AT(by, stored[i] - 1)] ->
		acks = acks | BIT(by)
	:: else
	fi
}

/* Commit only entries of the current term, using the entry's own configuration. */
inline advance(i)
{
	d_step {
		HAS(alive, i) && role[i] == LEADER && commit[i] < stored[i] &&
		LAST_TERM(i) == term[i] ->
		acks = 0;
		count_ack(i, 0);
		count_ack(i, 1);
		count_ack(i, 2);
		count_ack(i, 3);
		if
		:: MAJORITY_OF(acks, CONF(i)) ->
			commit[i] = stored[i];
			k = 0;
			do
			:: k < stored[i] ->
				assert(/* state-machine */ k >= safe ||
				       (safe_term[k] == entry_term[AT(i, k)] &&
					safe_conf[k] == entry_conf[AT(i, k)]));
				safe_term[k] = entry_term[AT(i, k)];
				safe_conf[k] = entry_conf[AT(i, k)];
				if
				:: k >= safe || safe_since[k] > term[i] -> safe_since[k] = term[i]
				:: else
				fi
				k++
			:: else -> break
			od;
			if
			:: safe < stored[i] -> safe = stored[i]
			:: else
			fi
		:: else
		fi
		k = 0;
		acks = 0
	}
}

inline change(i, conf)
{
	entry_term[AT(i, stored[i])] = term[i];
	entry_conf[AT(i, stored[i])] = conf;
	stored[i]++
}

#define LEADS(i) (HAS(alive, i) && role[i] == LEADER && stored[i] < ENTRIES && MAY_CHANGE(i))

inline remove(i, whom)
{
	d_step {
		LEADS(i) && HAS(NEWEST(i), whom) && i != whom ->
		change(i, NEWEST(i) & ~BIT(whom))
	}
}

/* Add the new incarnation, before or after the old one is removed. */
inline readmit(i)
{
	d_step {
		LEADS(i) && HAS(alive, 3) && !HAS(NEWEST(i), 3) ->
		change(i, NEWEST(i) | BIT(3))
	}
}

inline forget(i)
{
	term[i] = 0;
	voted[i] = NOBODY;
	role[i] = FOLLOWER;
	votes[i] = 0;
	stored[i] = 0;
	commit[i] = 0;
	k = 0;
	do
	:: k < ENTRIES ->
		entry_term[AT(i, k)] = 0;
		entry_conf[AT(i, k)] = 0;
		k++
	:: else -> break
	od;
	k = 0
}

/* Node 2 loses its disk and returns with a new identity that is not yet a member. */
inline lose_disk()
{
	d_step {
		HAS(alive, 2) && !HAS(alive, 3) ->
		forget(2);
#ifdef EMPTY_DISK_KEEPS_ITS_NAME
		alive = alive | BIT(3); /* prevent a second disk loss */
#else
		alive = BIT(0) | BIT(1) | BIT(3)
#endif
	}
}

proctype node(byte me)
{
	do
	:: stand(me)
	:: vote(me, (me + 1) % N)
	:: vote(me, (me + 2) % N)
	:: vote(me, (me + 3) % N)
	:: win(me)
	:: append(me, (me + 1) % N)
	:: append(me, (me + 2) % N)
	:: append(me, (me + 3) % N)
	:: advance(me)
	:: remove(me, 0)
	:: remove(me, 1)
	:: remove(me, 2)
	:: remove(me, 3)
	:: readmit(me)
#ifdef TWO_MEMBERS_AT_ONCE
	:: d_step { LEADS(me) -> change(me, BIT(me)) }
#endif
	od
}

/* Start after bootstrap, with the same committed entry on every disk. */
init
{
	atomic {
		do
		:: k < N ->
			voted[k] = NOBODY;
			if
			:: k < 3 ->
				stored[k] = 1;
				commit[k] = 1;
				entry_conf[AT(k, 0)] = BIT(0) | BIT(1) | BIT(2)
			:: else
			fi
			k++
		:: else -> break
		od;
		k = 0;
		safe = 1;
		safe_conf[0] = BIT(0) | BIT(1) | BIT(2);
		alive = BIT(0) | BIT(1) | BIT(2);
		run node(0);
		run node(1);
		run node(2);
		run node(3)
	}
	lose_disk()
}
