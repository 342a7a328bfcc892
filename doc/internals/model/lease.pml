/* Leases, promises, pre-vote, crashes and leadership transfer among three voters.
 *
 * Each step is an atomic action of one node. No step is forced, which models slow nodes, message
 * loss and partitions. A tick decrements all timers together; clock drift is not modeled.
 *
 * Abstractions:
 * - Heartbeats arrive instantly. A delay would only make the follower reject votes for longer.
 * - Promises count down while in flight. The implementation counts from the heartbeat's send
 *   time, so its lease is shorter.
 * - Votes count when cast, but the candidate may become leader at any later time.
 * - A crashed process restarts immediately and may stay idle. Peers may detect the crash later.
 * - Vote requests of abandoned candidacies are dropped, since those votes would not count.
 *
 * Assertions are named after the simulator's checkers. -DNAME disables a rule (tools/model.sh).
 * -DHARM_ONLY continues past a broken promise. -DTERMS, -DRESTARTS and -DTRANSFERS set bounds.
 *
 * The rules, with the code in src/ that implements them:
 *
 * - PROMISE_NOT_KEPT: A follower with a leader rejects vote requests (libraft).
 * - TIMER_SHORTENED: Running timers are never shortened (replication/consensus/timer.c).
 * - LATE_VOTE_RESULT_BELIEVED: Only candidates process vote results
 *   (replication/consensus/validate.c).
 * - RESTARTED_VOTES: A restarted voter abstains for the longest promise
 *   (replication/cluster/cluster.c).
 * - FLAG_TRUSTED: The disrupt flag requires a transfer announced for that term
 *   (replication/consensus/validate.c).
 * - DEATH_BY_RESET: Only an orderly close proves process exit (erlang/net/liveness.c).
 * - DEATH_OF_A_NAME: That proof covers one process, not its successors
 *   (replication/cluster/crash_detector.c).
 * - PROMISE_TO_ANYBODY: Promises apply to one leader and term (replication/cluster/lease.c).
 * - LEASE_FROM_ARRIVAL: Leases start at the heartbeat's send time (replication/cluster/lease.c).
 * - STEPPED_DOWN_KEEPS_LEASE: Only leaders hold leases (replication/cluster/lease.c).
 * - TRANSFER_KEEPS_LEASE: The lease is released before TimeoutNow
 *   (replication/replica/core_actions.c).
 * - RELEASE_TAKEN_BACK: Release is final for the term (replication/cluster/lease.c). */
#ifndef TERMS
#define TERMS 3
#endif
#ifndef RESTARTS
#define RESTARTS 1
#endif
#ifndef TRANSFERS
#define TRANSFERS 1
#endif
#ifndef PROMISE
#define PROMISE 2 /* election timeout and maximum promise, in ticks */
#endif

#define N      3
#define NOBODY 3

#define FOLLOWER   0
#define ASKING     1 /* pre-vote candidate */
#define CANDIDATE  2
#define LEADER     3

byte term[N];   /* on disk */
byte voted[N];  /* on disk: vote in this term */
byte role[N];
byte leader[N]; /* a follower's current leader */
byte timer[N];  /* ticks for which a follower rejects vote requests */
byte mute[N];   /* ticks to abstain after a restart, covering earlier promises */
bit ready[N];   /* has received a pre-vote */
bit flag[N];    /* disrupt flag; persists across retries, as in libraft */
byte votes[N];  /* votes for a candidate besides its own */

byte flying[N * N]; /* [to * N + from] promise in flight, counting down */
byte flying_term[N * N];
byte held[N * N];   /* [leader * N + follower] promise backing the lease */
bit released[N];    /* lease released for the rest of the term */

byte hand_term;    /* term, source and target of the transfer */
byte hand_from = NOBODY;
byte hand_to = NOBODY;
bit hand_now;      /* TimeoutNow is in flight */
byte grant_term[N]; /* transfer announced to this node */
byte grant_to[N];

byte restarts;
bit gone[TERMS + 1];   /* the process that led this term is dead */
byte owed[N];          /* outstanding promise; used only by assertions */
byte led[TERMS + 1];   /* leader of each term, plus one */
byte newest;           /* the highest term that had a leader */

#define PAIR(to, from) ((to) * N + (from))
#define OTHER(k)       ((me + (k)) % N)

#define HAS_LEADER(i) (role[i] == LEADER || (role[i] == FOLLOWER && leader[i] != NOBODY))

#ifdef STEPPED_DOWN_KEEPS_LEASE
#define MAY_HOLD(i) 1
#else
#define MAY_HOLD(i) (role[i] == LEADER)
#endif

/* A majority of three: the leader and one follower. */
#define LEASE(i) (MAY_HOLD(i) && !released[i] && \
	(held[PAIR(i, (i + 1) % N)] > 0 || held[PAIR(i, (i + 2) % N)] > 0))

#ifdef PROMISE_NOT_KEPT
#define REFUSES(i, candidate) (role[i] == LEADER)
#else
#define REFUSES(i, candidate) (HAS_LEADER(i) && !MAY_DISRUPT(i, candidate))
#endif

#define ANNOUNCED(i, candidate) (grant_to[i] == candidate && grant_term[i] + 1 == term[candidate])

#ifdef FLAG_TRUSTED
#define MAY_DISRUPT(i, candidate) (flag[candidate])
#else
#define MAY_DISRUPT(i, candidate) (flag[candidate] && ANNOUNCED(i, candidate))
#endif

#ifdef PROMISE_TO_ANYBODY
#define PROMISES_TO(i, candidate) (leader[i] != NOBODY)
#define SAME_TERM(t, me) 1
#else
#define PROMISES_TO(i, candidate) (leader[i] == candidate)
#define SAME_TERM(t, me) (t == term[me])
#endif

#ifdef LATE_VOTE_RESULT_BELIEVED
#define HEARS_TERMS(i) 1
#else
#define HEARS_TERMS(i) (role[i] != FOLLOWER || leader[i] == NOBODY)
#endif

/* Whether i considers its leader dead. */
#if defined(DEATH_BY_RESET)
#define DEAD(i) 1
#elif defined(DEATH_OF_A_NAME)
bit named[N]; /* some process of this node is dead */
#define DEAD(i) (named[leader[i]])
#else
#define DEAD(i) (gone[term[i]])
#endif

inline follow(i, whom)
{
	role[i] = FOLLOWER;
	leader[i] = whom;
	timer[i] = 0;
	ready[i] = 0;
	votes[i] = 0;
#ifndef STEPPED_DOWN_KEEPS_LEASE
	released[i] = 0;
	held[PAIR(i, (i + 1) % N)] = 0;
	held[PAIR(i, (i + 2) % N)] = 0;
#endif
}

inline enter_term(i, t)
{
	if
	:: term[i] < t -> term[i] = t; voted[i] = NOBODY
	:: else
	fi
}

inline stand(i)
{
	term[i]++;
	voted[i] = i;
	role[i] = CANDIDATE;
	leader[i] = NOBODY;
	timer[i] = 0;
	ready[i] = 0;
	votes[i] = 0
}

inline heartbeat(i, to)
{
	d_step {
		role[i] == LEADER && term[to] <= term[i] && role[to] != LEADER ||
		role[i] == LEADER && term[to] < term[i] ->
		enter_term(to, term[i]);
		follow(to, i);
		timer[to] = PROMISE
	}
}

/* The follower promises its remaining timeout, unless a transfer was announced. */
inline promise(i, from)
{
	d_step {
		role[i] == LEADER && role[from] == FOLLOWER && PROMISES_TO(from, i) &&
		timer[from] > 0 && grant_term[from] != term[from] ->
		flying[PAIR(i, from)] = timer[from];
		flying_term[PAIR(i, from)] = term[from];
		if
		:: owed[from] < timer[from] -> owed[from] = timer[from]
		:: else
		fi
	}
}

inline take_promise(i, from)
{
	d_step {
		role[i] == LEADER && flying[PAIR(i, from)] > 0 &&
		SAME_TERM(flying_term[PAIR(i, from)], i) ->
		if
		:: held[PAIR(i, from)] < flying[PAIR(i, from)] ->
			held[PAIR(i, from)] = flying[PAIR(i, from)]
		:: else
		fi
		flying[PAIR(i, from)] = 0;
		flying_term[PAIR(i, from)] = 0;
		assert(/* lease */ !LEASE(i) || newest == term[i])
	}
}

inline pre_vote(i, by)
{
	d_step {
		role[i] == ASKING && !ready[i] && mute[i] == 0 && mute[by] == 0 &&
		!HAS_LEADER(by) && term[by] <= term[i] + 1 ->
		ready[i] = 1
	}
}

inline vote(i, by)
{
	d_step {
		role[i] == CANDIDATE && mute[i] == 0 && mute[by] == 0 && !REFUSES(by, i) &&
		(term[by] < term[i] || (term[by] == term[i] && voted[by] == NOBODY)) ->
#ifndef HARM_ONLY
		assert(/* promise */ owed[by] == 0);
#endif
		enter_term(by, term[i]);
		follow(by, NOBODY);
		voted[by] = i;
		votes[i]++
	}
}

/* A majority of three. */
inline win(i)
{
	d_step {
		role[i] == CANDIDATE && votes[i] > 0 ->
		assert(/* one-leader */ led[term[i]] == 0);
		/* Older leases must have expired, unless this term is already obsolete. */
		assert(/* lease */ newest > term[i] ||
		       (!LEASE((i + 1) % N) && !LEASE((i + 2) % N)));
		led[term[i]] = i + 1;
		if
		:: newest < term[i] -> newest = term[i]
		:: else
		fi
		follow(i, NOBODY);
		role[i] = LEADER;
		flag[i] = 0
	}
}

/* On seeing a later term, a leader or candidate steps down and may vote immediately. */
inline hear_term(i, from)
{
	d_step {
		HEARS_TERMS(i) && term[i] < term[from] ->
		enter_term(i, term[from]);
		follow(i, NOBODY)
	}
}

inline restart(i)
{
	d_step {
		restarts < RESTARTS ->
		restarts++;
#ifdef DEATH_OF_A_NAME
		named[i] = 1;
#endif
		if
		:: role[i] == LEADER -> gone[term[i]] = 1
		:: else
		fi;
		follow(i, NOBODY);
		released[i] = 0;
		held[PAIR(i, (i + 1) % N)] = 0;
		held[PAIR(i, (i + 2) % N)] = 0;
		flag[i] = 0;
		grant_term[i] = 0;
		grant_to[i] = NOBODY;
#ifndef RESTARTED_VOTES
		mute[i] = PROMISE
#endif
	}
}

/* A promise to a process that is dead is void. */
inline hear_death(i)
{
	d_step {
		role[i] == FOLLOWER && leader[i] != NOBODY && DEAD(i) ->
		if
		:: gone[term[i]] -> owed[i] = 0
		:: else
		fi;
		leader[i] = NOBODY;
		timer[i] = 0
	}
}

/* Release the lease, announce the transfer, then send TimeoutNow. */
inline hand_over(i, to)
{
	d_step {
		TRANSFERS > 0 && role[i] == LEADER && hand_from == NOBODY && term[i] < TERMS ->
#ifndef TRANSFER_KEEPS_LEASE
		released[i] = 1;
#endif
		hand_term = term[i];
		hand_from = i;
		hand_to = to;
		hand_now = 1;
		grant_term[i] = term[i];
		grant_to[i] = to
	}
}

/* Accept a transfer announcement only from the current leader and term. */
inline hear_hand_over(i)
{
	d_step {
		hand_from != NOBODY && role[i] == FOLLOWER && leader[i] == hand_from &&
		term[i] == hand_term && grant_term[i] != hand_term ->
		grant_term[i] = hand_term;
		grant_to[i] = hand_to;
		owed[i] = 0
	}
}

inline timeout_now(i)
{
	d_step {
		hand_now && hand_to == i && role[i] == FOLLOWER && leader[i] == hand_from &&
		term[i] == hand_term && mute[i] == 0 && term[i] < TERMS ->
		hand_now = 0;
		owed[i] = 0;
		stand(i);
		flag[i] = 1
	}
}

proctype node(byte me)
{
	do
	:: heartbeat(me, OTHER(1))
	:: heartbeat(me, OTHER(2))
	:: promise(me, OTHER(1))
	:: promise(me, OTHER(2))
	:: take_promise(me, OTHER(1))
	:: take_promise(me, OTHER(2))
	/* The election timer expired, or there is no leader. */
	:: d_step { role[me] == FOLLOWER && (leader[me] == NOBODY || timer[me] == 0) ->
		follow(me, NOBODY);
		role[me] = ASKING }
	:: pre_vote(me, OTHER(1))
	:: pre_vote(me, OTHER(2))
	:: d_step { role[me] == ASKING && ready[me] && mute[me] == 0 && term[me] < TERMS ->
		stand(me) }
	:: vote(me, OTHER(1))
	:: vote(me, OTHER(2))
	:: win(me)
	:: d_step { role[me] == CANDIDATE -> /* election failed: retry */
		follow(me, NOBODY);
		role[me] = ASKING }
	:: hear_term(me, OTHER(1))
	:: hear_term(me, OTHER(2))
	:: restart(me)
	:: hear_death(me)
	:: hand_over(me, OTHER(1))
	:: hand_over(me, OTHER(2))
	:: hear_hand_over(me)
	:: timeout_now(me)
#ifdef RELEASE_TAKEN_BACK
	:: d_step { role[me] == LEADER && released[me] -> released[me] = 0 }
#endif
#ifdef TIMER_SHORTENED
	:: d_step { role[me] == FOLLOWER && timer[me] > 0 -> timer[me]-- }
#endif
	od
}

inline count_down(countdown)
{
	if
	:: countdown > 0 -> countdown--
	:: else
	fi
}

proctype clock()
{
	byte k;

	do
	:: d_step {
		k = 0;
		do
		:: k < N ->
			count_down(timer[k]);
			count_down(mute[k]);
			count_down(owed[k]);
			k++
		:: else -> break
		od;
		k = 0;
		do
		:: k < N * N ->
			count_down(held[k]);
#ifndef LEASE_FROM_ARRIVAL
			count_down(flying[k]);
			if
			:: flying[k] == 0 -> flying_term[k] = 0
			:: else
			fi;
#endif
			k++
		:: else -> break
		od;
		k = 0
	}
	od
}

/* Start in term 1 without promises. By symmetry, node 0 is the leader. */
init
{
	byte k;

	atomic {
		do
		:: k < N ->
			term[k] = 1;
			voted[k] = 0;
			leader[k] = NOBODY;
			grant_to[k] = NOBODY;
			k++
		:: else -> break
		od;
		role[0] = LEADER;
		led[1] = 1;
		newest = 1;
		k = 0;
		run node(0);
		run node(1);
		run node(2);
		run clock()
	}
}
