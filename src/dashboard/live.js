"use strict";
/* The live page: what one node tells of its cluster, as it comes. Each event of the stream has lines of JSON: those
 * of the flight recorder that are new, then { health, status, load, runbook }; without the last three the node's loop
 * stands still, or is not there yet. Nothing here changes anything. */

const HOUR = 3600e3;
const SILENCE_MS = 3500; /* the node speaks each second */
const AGAIN_MS = 3000; /* after a refusal; when a connection breaks the browser comes back by itself */
const WINDOW = 10; /* seconds that rates and latencies are of */
const HISTORY = 180; /* seconds that are drawn of them */
const EVENTS_SHOWN = 6;
const EVENTS_MAX = 3000;
const OFFERS_MS = 15000; /* what MCP clients find changes seldom */

const view = {
	stream: null,
	fresh: true, /* it has just begun, and tells everything anew */
	heard: performance.now(), /* the last word of the node */
	health: null,
	status: null, /* the last one that there was */
	names: new Map(), /* of members, short */
	runbook: "",
	events: [],
	loads: [],
	offers: {},
};

/* --- Small things ------------------------------------------------------------------------- */

/* Without children a part is not there. */
function fill(id, ...children) {
	const part = document.getElementById(id);
	const made = part.cloneNode(false);
	made.append(...children.flat(3).filter(Boolean));
	made.hidden = !made.firstChild;
	morph(part, made);
}

function name(of) {
	return view.names.get(of) || of;
}

/* A column is its head and the class of its cells; rows have their head first. */
function table(caption, columns, rows) {
	const head = ([text, kind]) => element("th", { scope: "col", class: kind }, text);
	const cell = (one, i) => element(i === 0 ? "th" : "td",
		{ scope: i === 0 && "row", class: [columns[i][1], one.tone].filter(Boolean).join(" ") || null },
		one.tone === undefined ? one : one.says);
	return element("div", { class: "scrolls", tabindex: "0", role: "region", "aria-label": caption },
		element("table", {}, element("caption", {}, caption), element("thead", {}, element("tr", {}, columns.map(head))),
			element("tbody", {}, rows.map((row) => element("tr", {}, row.map(cell))))));
}

/* "RB-010, State Synchronization" */
function runbookLink(section) {
	const [book, ...rest] = section.split(", ");
	const place = rest.join(", ");
	return book && element("a", { href: `page/runbook.html?${book}#${encodeURIComponent(place)}` }, `${book}: ${place}`);
}

function bytes(n) {
	const unit = [["GB", 1e9], ["MB", 1e6], ["kB", 1e3]].find(([, size]) => n >= size) || ["B", 1];
	return `${(n / unit[1]).toFixed(n < 10 * unit[1] ? 1 : 0)} ${unit[0]}`;
}

/* --- The verdict -------------------------------------------------------------------------- */

const HEADLINES = {
	ok: (members) => (members.length === 1 ? "This node serves, alone" : `All ${members.length} members serve`),
	member_lost: (members) => `Serving without ${list(members.filter((m) => m.member && !m.heard).map((m) => name(m.name)))}`,
	link_cut: () => "Serving, with a cut between members",
	member_not_storing: () => "Serving, but a member stores nothing",
	disk_full: () => "Reads are served, writes are refused",
	alarm: () => "Serving, with an alarm",
	loading: () => "This node is loading",
	standing_still: () => "This node stands still",
	starting: () => "This node is starting",
	forming: () => "There is no cluster yet",
	founding: () => "A new cluster is being founded",
	syncing: () => "This node is catching up",
	left_behind: () => "This node cannot serve: its disk takes nothing",
	too_few_store: () => "Nobody is served: too few disks take entries",
	disk_hangs: () => "This node cannot serve: its disk does not answer",
	http_full: () => "This node serves, and closes connections: too many clients",
	wrong_cookie: () => "The others refuse this node: it has another cookie",
	duplicate_name: () => "The others refuse this node: another one has its name",
	no_majority: () => "This node is cut off, and serves nobody",
	no_leader: () => "Nobody is served here: there is no leader",
	state_damaged: () => "This node starts over: its memory changed by itself",
	removed: () => "This node is no member any more",
	stopping: () => "This node is stopping",
};
const PASSING = ["loading", "starting", "forming", "founding", "syncing", "stopping"];

/* "node1 hears nobody; to serve it has to hear 1. It has been fenced since 12:03:22 UTC, 21 s." */
function sight(status) {
	const others = status.members.length - 1;
	const heard = status.reachable - 1;
	const all = ["", "the other one", "both others"][others] || `all ${others} others`;
	const whom = heard >= others ? all : heard === 0 ? "nobody" : `${heard} of ${others} others`;
	const lacks = status.reachable < status.needed ? `; to serve it has to hear ${status.needed - 1}` : "";
	const since = `${clock(status.wall_ms - status.state_age_ms)} UTC, ${span(status.state_age_ms)}`;
	return `${others > 0 ? `${name(status.node)} hears ${whom}${lacks}. ` : ""}It has been ${status.state} since ${since}.`;
}

function drawVerdict() {
	const { health, status } = view;
	const well = health.reason === "ok";
	const tone = well ? "good" : health.ready || PASSING.includes(health.reason) ? "warn" : "bad";
	const headline = (HEADLINES[health.reason] || (() => health.reason))(status ? status.members : []);
	const mark = { good: "✓", warn: "!", bad: "✕" }[tone];
	document.title = `${mark} ${name(health.node)}: ${health.reason.replaceAll("_", " ")}`;
	document.getElementById("verdict").className = `card verdict tone-${tone}`;
	fill("verdict", element("h1", {}, headline),
		status && element("p", {}, sight(status)),
		!well && element("p", {}, prose(`Why: ${brief(health.message, view.names)}.`)),
		!well && element("p", {}, element("b", {}, "What to do: "), prose(`${health.remedy}. `), runbookLink(view.runbook)));
}

/* --- Alarms ------------------------------------------------------------------------------- */

/* Where the runbooks treat what an alarm tells; its word is the label in the metrics. */
const ALARM_SECTIONS = {
	disk_full: "RB-009, A member stores nothing",
	disk_hangs: "RB-009, A disk hangs",
	large_packets_lost: "RB-010, Step 1: Check Network Connectivity",
	member_not_storing: "RB-009, A member stores nothing",
	slow_disk: "RB-009, Move leadership, before maintenance",
	lost_incarnation: "RB-009, A member is dead for good",
	rolled_back_disk: "RB-009, A member fell behind, or its copy is in doubt",
	members_differ: "RB-009, A member fell behind, or its copy is in doubt",
	memory_changed: "RB-009, A member fell behind, or its copy is in doubt",
	majority_of_disks_lost: "RB-007, A majority does not come back",
	not_whole_again: "RB-007, A majority does not come back",
	detectors_disagree: "RB-010, Step 1: Check Network Connectivity",
	two_voters: "RB-002, Scale",
	http_full: "RB-001, Connections are closed",
	wrong_cookie: "RB-001, A node is refused",
	duplicate_name: "RB-001, A node is refused",
	state_version: "RB-002, Upgrade, one node after the other",
};
const ANY_ALARM = "RB-001, The first five minutes";

/* Those of all members; what several say is said once. */
function standingAlarms(status) {
	const alarms = new Map();
	for (const m of status.members) {
		for (const alarm of m.self ? status.alarms : m.heard && m.said ? m.said.alarms : []) {
			const known = alarms.get(alarm.text) || { ...alarm, at: [] };
			const since_ms = Math.min(known.since_ms, alarm.since_ms);
			alarms.set(alarm.text, { ...known, since_ms, at: [...known.at, name(m.name)] });
		}
	}
	return [...alarms.values()];
}

function alarmItem(alarm) {
	return element("li", {}, element("span", { class: "bad" }, "▲ "), prose(brief(alarm.text, view.names)), element("br"),
		element("small", {}, `at ${list(alarm.at)}, since ${day(alarm.since_ms)} ${clock(alarm.since_ms)} UTC. `),
		runbookLink(ALARM_SECTIONS[alarm.word] || ANY_ALARM));
}

function drawAlarms() {
	const alarms = standingAlarms(view.status);
	fill("alarms", alarms.length > 0 && [element("h2", {}, plural(alarms.length, "alarm")),
		element("ul", { class: "alarms" }, alarms.map(alarmItem))]);
}

/* --- Members ------------------------------------------------------------------------------ */

const ROLES = { leader: "leads", learner: "learns", none: "no member" };
const COLUMNS = [["Member"], ["State"], ["Behind", "number"], ["Disk free", "number"], ["Clients", "number spare"],
	["Clock", "number spare"]];
const SIDE_BY_SIDE = 4; /* members whose two tables have room in a row */
const PAUSE = { least: 1000, told: 300e3 }; /* which ones are worth a word, and for how long */

/* Who serves in a cluster without some other one is sound itself. */
function memberState(m) {
	const state = m.state === "degraded" ? "serving" : m.state;
	const paused = m.said && m.said.paused_ms >= PAUSE.least && m.said.paused_ago_ms < PAUSE.told;
	if (m.refused)
		return { says: `refused: ${m.refused.replaceAll("_", " ")}`, tone: "bad" };
	if (!m.self && !m.heard)
		return { says: m.last_contact_ms === null ? "never heard" : `not heard for ${span(m.last_contact_ms)}`, tone: "bad" };
	return {
		says: [STATES[state] || state, m.storing ? "" : element("b", { class: "bad" }, ", stores nothing"),
			paused ? element("small", {}, `, was paused for ${span(m.said.paused_ms)}`) : ""],
		tone: { fenced: "bad", serving: "good" }[state] || "",
	};
}

function difference(ms) {
	return Math.abs(ms) < 1 ? "0 ms" : `${ms < 0 ? "−" : "+"}${span(Math.abs(ms))}`;
}

function memberRow(m) {
	const here = m.self || m.heard;
	const said = here && m.said;
	const version = said && said.software !== view.status.software && said.software;
	const tags = [m.self && "this node", ROLES[m.role], version].filter(Boolean).map((tag) => element("span", { class: "tag" }, tag));
	return [element("span", { title: m.name }, name(m.name), tags), memberState(m),
		here && m.lag !== null ? m.lag.toLocaleString("en") : "–",
		said && said.disk_free_bytes !== null ? bytes(said.disk_free_bytes) : "–",
		said ? said.clients.toLocaleString("en") : "–",
		here && !m.self && m.wall_offset_ms !== null ? difference(m.wall_offset_ms) : "–"];
}

function drawMembers() {
	fill("members", element("h2", {}, "Members"),
		table("As each says itself. Behind: entries of the log that it has not applied", COLUMNS,
			view.status.members.map(memberRow)));
}

/* For who sees it, and for who hears it. */
function sign(mark, word) {
	return [element("span", { "aria-hidden": "true" }, mark), element("span", { class: "unseen" }, word)];
}

function hearingCell(by, of) {
	const edge = view.status.edges.find((e) => e.to === by.name && e.from === of.name);
	if (by.name === of.name)
		return "";
	if (!edge || edge.up === null)
		return sign("?", "not known");
	return { says: [edge.up ? sign("✓ ", "yes, ") : sign("✕ ", "no, "), element("small", {}, span(edge.age_ms))],
		tone: edge.up ? "" : "bad" };
}

function drawHearing() {
	const members = view.status.members;
	document.body.classList.toggle("many", members.length > SIDE_BY_SIDE);
	fill("hearing", members.length > 1 && [element("h2", {}, "Who hears whom"),
		table("Each row: whom that member hears, and for how long",
			[["Member"], ...members.map((m) => [name(m.name)])],
			members.map((by) => [name(by.name), ...members.map((of) => hearingCell(by, of))]))]);
}

/* --- The last hour ------------------------------------------------------------------------ */

/* The node tells its newest lines only: what has no line there has been as it is since the oldest one. */
function withPresent(status, events) {
	const line = { at: events.length ? events[0].at : status.wall_ms, node: status.node };
	const isTold = (m) => events.some((e) => (e.event === "seen" && e.peer === m.name) || (m.self && e.event === "state"));
	const states = status.members.filter((m) => m.state && !isTold(m))
		.map((m) => ({ ...line, event: "seen", peer: m.name, to: m.state }));
	const leads = events.some((e) => e.event === "leader") ? []
		: [{ ...line, event: "leader", peer: status.leader, term: status.raft.term }];
	return [...states, ...leads, ...events];
}

function drawHour() {
	const { status, events, names } = view;
	const to = status.wall_ms;
	const from = Math.max(to - HOUR, Math.min(events.length ? events[0].at : to, to - 10e3));
	const nodes = status.members.map((m) => m.name);
	const story = { from, to, nodes, silent: [], witness: status.node, events: withPresent(status, events) };
	const picture = drawLanes(story, Math.max(300, document.getElementById("hour").clientWidth - 34));
	const loud = events.filter((e) => e.at >= from && isLoud(e)).slice(-EVENTS_SHOWN).reverse();
	fill("hour", element("h2", {}, to - from === HOUR ? "The last hour" : `The last ${span(to - from)}`,
		element("small", {}, `as ${name(status.node)} saw it, UTC`)),
	picture, drawKey(picture),
	loud.length > 0 && element("ul", { class: "alarms events" }, loud.map((e) =>
		element("li", {}, element("small", {}, `${clock(e.at, 12)} `), words(e, names)))));
}

/* --- Load --------------------------------------------------------------------------------- */

/* Of a histogram, in the seconds before the newest moment, or before one that is `back` older. */
function growth(kind, seconds, back = 0) {
	const at = view.loads.length - 1 - back;
	const now = view.loads[at];
	const then = view.loads[Math.max(0, at - seconds)];
	return { counts: now.load[kind].map((n, i) => n - then.load[kind][i]), seconds: (now.at - then.at) / 1000 };
}

function sum(counts) {
	return counts.reduce((a, b) => a + b, 0);
}

function rate({ counts, seconds }) {
	return seconds > 0 ? sum(counts) / seconds : 0;
}

/* The upper bound of the bucket that has it. */
function quantile(counts, part) {
	const bounds = view.loads[0].load.bounds_us;
	let left = sum(counts) * part;
	const bucket = counts.findIndex((n) => n > 0 && (left -= n) <= 0);
	return bucket >= 0 && bucket < bounds.length ? `≤ ${bounds[bucket] / 1000} ms` : `> ${bounds[bounds.length - 1] / 1000} ms`;
}

function spark(kind) {
	const values = view.loads.slice(1).map((_, i, all) => rate(growth(kind, 1, all.length - 1 - i)));
	const most = Math.max(1, ...values);
	const points = values.map((value, i) => `${HISTORY - values.length + i},${(27 - (value / most) * 25).toFixed(1)}`);
	const svg = shape("svg", { class: "spark", viewBox: `0 0 ${HISTORY} 28`, preserveAspectRatio: "none", "aria-hidden": "true" });
	svg.append(shape("path", { class: "base", d: `M0,27L${HISTORY},27` }),
		shape("path", { d: `M${points.join("L") || "0,27"}` }));
	return svg;
}

function figure(what, value, ...more) {
	const number = value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 });
	return element("div", {}, element("dt", {}, what), element("dd", {}, number, " ", more));
}

function loadFigure([kind, what]) {
	const last = growth(kind, WINDOW);
	const took = [0.5, 0.99].map((part) => `p${part * 100} ${quantile(last.counts, part)}`);
	return figure(what, rate(last), element("small", {}, "a second"), spark(kind),
		(sum(last.counts) > 0 ? took : ["none now"]).map((one) => element("small", { class: "took" }, one)));
}

function drawLoad() {
	const kinds = [["mcp", "MCP requests"], ["operations", "Other operations"], ["disk", "Writes to disk"]];
	fill("load", element("h2", {}, "Load of this node ", element("small", {}, `the last ${WINDOW} s`)),
		element("dl", { class: "figures" }, kinds.map(loadFigure)));
}

/* --- For MCP clients ---------------------------------------------------------------------- */

const KINDS = {
	tools: "tool",
	resources: "resource",
	resourceTemplates: "resource template",
	prompts: "prompt",
	skills: "skill",
};

const SERVER_COLUMNS = [["Server"], ["State"], ["Clients", "number"], ["Calls", "number spare"], ["99 % within", "number"],
	["Restarts", "number spare"]];

/* What failed says why; what works need not say anything. */
function serverRow(server) {
	const failed = server.state === "failed";
	return [[server.name, server.version && element("small", {}, ` ${server.version}`)],
		{ says: [server.state, element("small", {}, ` ${span(server.state_ms)}`),
			failed && server.why && element("div", { class: "spare" }, server.why)], tone: failed ? "bad" : "" },
		server.clients, server.calls_done, server.p99_ms === null ? "" : span(server.p99_ms), server.restarts || ""];
}

function drawServers() {
	const servers = view.status.upstreams || [];
	fill("servers", servers.length > 0 && [element("h2", {}, "MCP servers behind this node"),
		table("Each client has a process of his own, at one node", SERVER_COLUMNS, servers.map(serverRow))]);
}

function drawOffers() {
	const kinds = Object.entries(view.offers).map(([kind, names]) => [KINDS[kind], Object.keys(names)]);
	const load = view.loads[view.loads.length - 1].load;
	fill("offers", element("h2", {}, "For MCP clients"),
		element("dl", { class: "figures" }, figure("Sessions of the cluster", view.status.store.sessions),
			figure("HTTP connections here", load.connections)),
		kinds.filter(([, names]) => names.length > 0).map(([kind, names]) =>
			element("details", {}, element("summary", {}, plural(names.length, kind)),
				element("ul", { class: "names" }, names.map((one) => element("li", {}, one))))));
}

async function askForOffers() {
	const answer = document.hidden ? null : await fetch("page/offers").catch(() => null);
	if (answer && answer.ok)
		view.offers = await answer.json();
}

/* --- All ---------------------------------------------------------------------------------- */

function drawAbout() {
	const { status } = view;
	const link = (href, text) => element("a", { href }, text);
	fill("whose", element("b", {}, status.node),
		status.cluster_id && element("span", { class: "spare" }, ` of cluster ${status.cluster_id.slice(0, 8)}`));
	fill("about", `erlmcp ${status.software}, up for ${span(status.uptime_ms)}. This page changes nothing. As text: `,
		link("health", "health"), ", ", link("metrics", "metrics"), ". ", link("page/runbook.html", "Runbooks"), ".");
}

/* The browser's own view of the node: is it there at all? */
function drawPulse() {
	const lost = performance.now() - view.heard > SILENCE_MS;
	const last = view.status && `${clock(view.status.wall_ms)} UTC`;
	document.body.classList.toggle("lost", lost);
	fill("pulse", lost ? "no connection" : last ? `live, ${last}` : "connecting");
	fill("silence", lost && [element("h2", {}, "This browser does not reach the node"),
		element("p", {}, last ? `All below is as it was at ${last}. ` : "",
			"The node, its host or the way there is down: ask another node. This page tries again by itself.")]);
}

function draw() {
	if (view.health)
		drawVerdict();
	drawPulse();
	if (view.status)
		[drawAlarms, drawMembers, drawHearing, drawHour, drawLoad, drawServers, drawOffers, drawAbout].forEach((part) => part());
}

function take(line) {
	const told = JSON.parse(line);
	if (told.event) {
		view.events.push({ ...told, at: told.wall_ms });
		return;
	}
	view.health = told.health;
	if (!told.status)
		return;
	view.status = told.status;
	view.runbook = told.runbook;
	view.names = shorten(told.status.members.map((m) => m.name));
	view.loads = [...view.loads, { at: told.status.wall_ms, load: told.load }].slice(-HISTORY);
	view.events = view.events.slice(-EVENTS_MAX);
	view.events.forEach((event) => (event.node = told.status.node));
}

function hear(message) {
	if (view.fresh)
		Object.assign(view, { fresh: false, events: [], loads: [] });
	view.heard = performance.now();
	message.data.split("\n").forEach(take);
	draw();
}

/* Who does not look costs nothing. */
function follow() {
	if (view.stream)
		view.stream.close();
	view.stream = document.hidden ? null : new EventSource("page/events");
	if (!view.stream)
		return;
	view.stream.onopen = () => (view.fresh = true);
	view.stream.onmessage = hear;
	view.stream.onerror = ({ target }) => target.readyState === EventSource.CLOSED && setTimeout(follow, AGAIN_MS);
	askForOffers();
}

document.addEventListener("visibilitychange", follow);
window.addEventListener("resize", draw);
setInterval(drawPulse, 1000);
setInterval(askForOffers, OFFERS_MS);
follow();
