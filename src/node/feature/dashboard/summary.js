"use strict";
/* The banner and the alarms at the top of the status page. The banner is green only if the data is current,
 * every node is serving, and no node has an alarm, and no upstream is failing or has had only failures of late. */

/* Headlines by the reason in /health. Those for a node state start with the name of that state. */
const HEADLINES = {
	member_not_storing: "Serving, but a node cannot write to disk",
	disk_full: "Serving reads, rejecting writes",
	link_cut: "Serving, with a partial partition",
	http_connection_limit: "Serving, but the connection limit has been reached",
	loading: "This node is loading",
	standing_still: "This node is stalled",
	starting: "This node is starting",
	forming: "Forming: there is no cluster yet",
	bootstrapping: "Bootstrapping a new cluster",
	syncing: "Syncing: this node is catching up",
	left_behind: "Not serving: disk writes are failing",
	reads_failing: "Not serving: reads are timing out",
	too_few_store: "Not serving: too few nodes can write to disk",
	disk_hangs: "Not serving: the disk is stalled",
	data_directory_gone: "Not serving: the data directory is missing",
	upstreams_invalid: "Not serving MCP: the upstream file is invalid",
	awaiting_files: "Not serving MCP: waiting for the cluster's servers and rules",
	checking_upstreams: "Starting the upstreams",
	held_back: "Held back: it cannot serve what other members serve",
	upstream_missing: "Held back: an upstream works only on other members",
	reading_tools: "Loading the catalogs of the upstreams",
	wrong_cookie: "Rejected by peers: cookie mismatch",
	duplicate_name: "Rejected by peers: duplicate node name",
	no_majority: "Fenced: this node has lost quorum",
	no_leader: "Fenced: this node has no confirmed leader",
	state_damaged: "Resyncing after memory corruption",
	log_conflict: "Not serving: the logs of the members conflict",
	member_in_conflict: "Serving, but a node has a conflicting log",
	majority_of_disks_lost: "Not serving: most members have lost their disks",
	removed: "This node was removed from the cluster",
	draining: "This node is draining",
	stopping: "This node is stopping",
};
const TRANSIENT_REASONS = ["loading", "starting", "forming", "bootstrapping", "syncing", "reading_tools", "checking_upstreams",
	"draining", "stopping"];
/* Reasons for which the message in /health describes the quorum, while the cause is in the network. */
const NETWORK_REASONS = ["member_lost", "link_cut", "no_majority", "no_leader"];
const CAUSES_SHOWN = 4;

function nodeList(members) {
	return list(members.map((m) => name(m.name)));
}

/* --- Causes ------------------------------------------------------------------------------- */

function describeUnreachable(m, status) {
	const witnesses = status.members.filter((by) => !by.self && by.heard
		&& status.edges.some((e) => e.from === m.name && e.to === by.name && e.up));
	const persistent = m.last_contact_ms > IDLE_TIMEOUT_MS; /* the others may notice a failure a little later */
	if (m.refused)
		return `${name(m.name)} is running but rejected (${m.refused.replaceAll("_", " ")})`;
	if (m.dead)
		return `the process on ${name(m.name)} has exited`;
	if (m.last_contact_ms === null)
		return `${name(status.node)} has not reached ${name(m.name)} since it started`;
	return `${name(status.node)} has received no heartbeats from ${name(m.name)} for ${span(m.last_contact_ms)}${
		persistent && witnesses.length > 0 ? `, although ${name(m.name)} still reaches ${nodeList(witnesses)}` : ""}`;
}

/* Describe each node that this node cannot reach, and each broken link between the others. */
function networkCauses(status) {
	const reachable = status.members.filter(isReachable);
	const down = (from, to) => (from.self && !to.hears_us) || status.edges.some((e) => e.from === from.name && e.to === to.name && e.up === false);
	const links = reachable.flatMap((a, i) => reachable.slice(i + 1).map((b) => {
		const [from, to] = down(a, b) ? [a, b] : [b, a];
		return down(a, b) && down(b, a) ? `${nodeList([a, b])} cannot reach each other`
			: down(from, to) && `${name(to.name)} receives no heartbeats from ${name(from.name)}, although the reverse direction works`;
	}));
	return [...status.members.filter((m) => !isReachable(m)).map((m) => describeUnreachable(m, status)), ...links.filter(Boolean)];
}

function describeCause(health, status) {
	const causes = status && NETWORK_REASONS.includes(health.reason) ? networkCauses(status) : [];
	if (causes.length > CAUSES_SHOWN)
		causes.splice(CAUSES_SHOWN, Infinity, `${causes.length - CAUSES_SHOWN} more under Connectivity`);
	return causes.join("; ") || shortenNamesIn(health.message, view.names).replace(/; \d+ reachable, \d+ needed/, "");
}

function isLosingQuorum(status) {
	return ["serving", "degraded"].includes(status.state) && status.reachable < status.needed;
}

function describeLeader(status) {
	const isConfirmed = ["serving", "degraded", "syncing"].includes(status.state) && status.reachable >= status.needed;
	return isConfirmed && status.leader ? `The leader is ${name(status.leader)}.` : "This node has no confirmed leader.";
}

/* "The leader is node2. 2 of 3 voters reachable, quorum is 2; node1 has been degraded for 21 s, since 12:03:22 UTC." */
function describeQuorum(status) {
	const voters = status.members.filter((m) => m.voter).length;
	const quorum = voters > 1 ? `${describeLeader(status)} ${status.reachable} of ${voters} voters reachable, quorum is ${status.needed}; ` : "";
	const since = status.wall_ms - status.state_age_ms;
	return `${quorum}${name(status.node)} has been ${status.state} for ${span(status.state_age_ms)}, since ${
		status.state_age_ms > 86400e3 ? `${day(since)} ` : ""}${clock(since)}\u00a0UTC.`;
}

/* A node cannot see behind a partition, but it knows which processes have exited. */
function tooFewAreRunning({ reason, peers, needed }) {
	return reason === "no_majority" && Boolean(peers) && peers.filter((peer) => !peer.dead).length < needed;
}

/* The node's own remedy allows for a majority elsewhere. */
function describeRemedy(health) {
	return tooFewAreRunning(health) ? "Start the unreachable members (RB-008, RB-010)." : health.remedy;
}

/* Say who is affected while this node is in a minority. */
function describeOutage(health) {
	if (health.reason !== "no_majority")
		return null;
	return [element("b", {}, "Impact: "), tooFewAreRunning(health)
		? "The whole gateway refuses calls, because too few nodes are running to form a quorum."
		: "This node refuses calls. Unless the other nodes still have a quorum among themselves, the whole gateway refuses calls."];
}

/* --- Banner ------------------------------------------------------------------------------- */

function isDisconnected() {
	return document.hidden || view.denied || performance.now() - view.lastEventAt > IDLE_TIMEOUT_MS;
}

function staleSummary() {
	const last = view.status ? `The data below is from ${clock(view.status.wall_ms)}\u00a0UTC. ` : "";
	if (view.denied) {
		return { tone: "unknown", headline: "You are signed out",
			lines: [[`${last}Your session or your access has ended. `, element("a", { href: location.pathname }, "Sign in again"), "."]] };
	}
	if (document.hidden || performance.now() - view.resumedAt < IDLE_TIMEOUT_MS)
		return { tone: "unknown", headline: document.hidden ? "Paused while hidden" : "Reconnecting", lines: [last] };
	return { tone: "bad", headline: "Cannot connect to the node",
		lines: [`${last}The node, its host or the network is down. `
			+ "Other nodes may still be serving. This page reconnects automatically."] };
}

/* Give the cause for the first few unhealthy upstreams, and the next step. */
function upstreamLines(rows) {
	const more = rows.length - CAUSES_SHOWN;
	const command = `erlmcp-admin logs ${rows.length === 1 ? rows[0].name : "NAME"}`;
	const runbooks = [...new Set(rows.map(upstreamRunbook))];
	return [...rows.slice(0, CAUSES_SHOWN).map(describeTrouble),
		more > 0 && element("a", { href: "#servers" }, `and ${more} more`),
		[element("b", {}, "What to do: "), "Read the upstream's output with ", element("code", {}, command), ", and follow ",
			runbookLink(runbooks.length === 1 ? runbooks[0] : "RB-011, Diagnosis"), "."]];
}

/* What needs attention apart from this node's own state, most urgent first, as { headline, lines }. */
function findProblems(status) {
	const peers = status.members.filter((m) => !m.self);
	const lost = peers.filter((m) => !m.heard);
	const notServing = peers.filter((m) => m.heard && !["serving", "degraded"].includes(stateName(m)));
	const silent = status.members.filter((m) => isReachable(m) && dataState(m) === "stale");
	const upstreams = upstreamRows().filter((row) => row.trouble);
	const doubtful = upstreamRows().filter((row) => !row.trouble && hasNoSuccess(row));
	const unhealthy = [...upstreams, ...doubtful];
	const alarms = activeAlarms(status).length;
	const states = list(notServing.map((m) => `${name(m.name)} is ${stateName(m)}`));
	return [
		upstreams.length > 0 && { lines: upstreamLines(unhealthy),
			headline: `Serving, but ${unhealthy.length === 1 ? `upstream ${unhealthy[0].name} is` : `${unhealthy.length} upstreams are`} unhealthy` },
		alarms > 0 && { headline: `Serving, with ${plural(alarms, "alarm")}` },
		notServing.length > 0 && { headline: `Serving, but ${states}`, lines: [`${states}.`] },
		lost.length > 0 && { headline: `Serving, but ${nodeList(lost)} cannot be reached` },
		peers.some((m) => m.heard && m.state === "degraded") && { headline: "Serving, but another node is degraded" },
		silent.length > 0 && { headline: `Serving, but the data from ${nodeList(silent)} is stale`,
			lines: [`There is no current data on upstreams and alarms from ${nodeList(silent)}.`] },
		doubtful.length > 0 && { lines: upstreams.length > 0 ? [] : upstreamLines(doubtful),
			headline: `Serving, but no recent call to ${doubtful.length === 1 ? doubtful[0].name : `${doubtful.length} upstreams`} has succeeded` },
	].filter(Boolean);
}

/* The summary of a node that is itself serving, with all of its peers. */
function servingSummary(status) {
	const problems = findProblems(status);
	const count = status.members.length;
	if (problems.length > 0) {
		return { tone: "warn", headline: problems[0].headline,
			lines: [...problems.flatMap((p) => p.lines ?? []).filter((line) => `Serving, but ${line}` !== `${problems[0].headline}.`),
				element("small", {}, describeQuorum(status))] };
	}
	if (status.members.some((m) => dataState(m) === "loading"))
		return { tone: "unknown", headline: "Checking the other nodes", lines: [element("small", {}, describeQuorum(status))] };
	return { tone: "good", headline: count === 1 ? "Serving as a single node" : `All ${count} nodes are serving`,
		lines: [element("small", {}, `No alarms. ${describeQuorum(status)}`)] };
}

function troubleHeadline(health, status) {
	const lost = status ? status.members.filter((m) => m.member && !isReachable(m)) : [];
	const state = status && status.state === "degraded" ? "Degraded: serving" : "Serving";
	if (health.ready && status && isLosingQuorum(status))
		return "Losing quorum: too few nodes are reachable";
	if (health.reason === "member_lost")
		return lost.length > 0 ? `${state} without ${nodeList(lost)}` : `${state} with reduced redundancy`;
	return (HEADLINES[health.reason] || health.reason.replaceAll("_", " ")).replace(/^Serving/, state);
}

function summarize() {
	const { health } = view;
	const status = !view.healthOnly && view.status;
	if (view.limited && !document.hidden)
		return limitedSummary(view.limited);
	if (isDisconnected())
		return staleSummary();
	if (["ok", "alarm"].includes(health.reason))
		return status ? servingSummary(status) : { tone: "warn", headline: "This node is not reporting its status", lines: [] };
	const runbook = health.reason === "upstreams_invalid" ? "RB-011, Invalid configuration" : view.runbook;
	const keepsServing = health.ready && !(status && isLosingQuorum(status));
	return {
		tone: keepsServing || TRANSIENT_REASONS.includes(health.reason) ? "warn" : "bad",
		headline: troubleHeadline(health, status),
		lines: [describeOutage(health), [element("b", {}, "Why: "), bindUnits(printable(`${describeCause(health, status)}.`))],
			[element("b", {}, "What to do: "), ...prose(`${describeRemedy(health)} `), status && runbookLink(runbook)],
			...(status ? findProblems(status).flatMap((p) => p.lines ?? []) : []),
			status ? element("small", {}, describeQuorum(status)) : view.status && `The data below is from ${clock(view.status.wall_ms)}\u00a0UTC.`],
	};
}

function drawSummary() {
	const { tone, headline, lines } = summarize();
	const mark = { good: "✓", warn: "!", bad: "✕", unknown: "?" }[tone];
	document.title = `${mark} ${headline} | erlmcp`;
	document.getElementById("verdict").className = `card verdict tone-${tone}`;
	fill("verdict", element("h1", { "aria-live": "polite" }, headline), lines.filter(Boolean).map((line) => element("p", {}, line)));
}

/* --- Alarms ------------------------------------------------------------------------------- */

/* Return the name of the upstream that an alarm is about, or undefined. */
function alarmUpstream({ word, text }) {
	return ["upstream_down", "upstream_failing"].includes(word) ? text.split(": ")[1] : undefined;
}

/* Identify the problem that an alarm reports. Each node quotes another error of the same upstream. */
function alarmKey(alarm) {
	return alarmUpstream(alarm) ?? alarm.text;
}

/* Collect the active alarms of all members, merging those about the same problem. */
function activeAlarms(status) {
	const alarms = new Map();
	for (const m of status.members) {
		for (const alarm of m.self ? status.alarms : m.heard && m.report ? m.report.alarms : []) {
			const known = alarms.get(alarmKey(alarm)) || { ...alarm, at: [] };
			const since_ms = Math.min(known.since_ms, alarm.since_ms);
			alarms.set(alarmKey(alarm), { ...known, since_ms, at: [...new Set([...known.at, name(m.name)])] });
		}
	}
	return [...alarms.values()];
}

/* The alarm about upstreams ends with advice for a terminal. The page can name the other upstreams instead. */
function alarmText(alarm) {
	const upstream = alarmUpstream(alarm);
	const advice = /\. Run `(erlmcp-admin logs [^`]+)` and see RB-011(\. `erlmcp-admin upstreams` shows \d+ more)?$/.exec(alarm.text);
	if (!upstream || !advice)
		return alarm.text;
	const others = upstreamRows().filter((row) => advice[2] && row.trouble && row.name !== upstream).map((row) => row.name);
	return `${alarm.text.slice(0, advice.index)}. Run ${advice[1]}.${others.length > 0 ? ` Also unhealthy: ${list(others)}.` : ""}`;
}

function alarmItem(alarm) {
	const row = alarmUpstream(alarm) && upstreamRows().find((one) => one.trouble && one.name === alarmUpstream(alarm));
	return element("li", {}, element("span", { class: "warn", "aria-hidden": "true" }, "▲ "),
		bindUnits(printable(shortenNamesIn(alarmText(alarm), view.names))), element("br"),
		element("small", {}, `On ${list(alarm.at)}, since ${day(alarm.since_ms)} ${clock(alarm.since_ms)}\u00a0UTC. `),
		runbookLink(row ? upstreamRunbook(row) : alarm.runbook));
}

function drawAlarms() {
	const alarms = activeAlarms(view.status);
	const truncated = view.status.members.filter((m) => !m.self && m.heard && m.report && m.report.n_alarms > m.report.alarms.length);
	fill("alarms", alarms.length > 0 && [element("h2", {}, plural(alarms.length, "alarm")),
		element("ul", { class: "alarms" }, alarms.map(alarmItem)),
		truncated.length > 0 && element("p", {}, `There are more alarms on ${nodeList(truncated)}, which their own status pages list.`)]);
}
