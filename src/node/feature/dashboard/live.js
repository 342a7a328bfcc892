"use strict";
/* Read-only status page with one node's live view of the cluster. Each SSE event contains JSON lines:
 * new flight recorder events, then { health, status, load, service, runbook }. Only health is present
 * while the node is loading or its main loop is stalled. summary.js and service.js draw the top of the page. */

const HOUR = 3600e3;
const IDLE_TIMEOUT_MS = 3500; /* the node sends an event every second */
const RETRY_MS = 3000; /* after an HTTP error; the browser retries broken connections itself */
const WINDOW = 10; /* seconds over which rates and latencies are computed */
const HISTORY = 180; /* seconds shown in sparklines */
const EVENTS_SHOWN = 6;
const EVENTS_LISTED = 100; /* including those that are folded away */
const EVENTS_MAX = 3000;
const CATALOG_POLL_MS = 15000; /* the catalog rarely changes */

const view = {
	stream: null,
	fresh: true, /* the stream has just opened and will resend all events */
	lastEventAt: performance.now(), /* time of the last event */
	resumedAt: -Infinity, /* when the tab last became visible */
	drawTimer: 0,
	nextDrawAt: 0,
	denied: false, /* the node has rejected this viewer since the last event */
	healthOnly: false, /* the last event had no status */
	health: null,
	limited: null, /* { health, peers } while there are no events; see limited.js */
	service: null, /* upstreams, failed calls and events of all nodes; see node/status/service_view.h */
	status: null, /* most recent status */
	names: new Map(), /* full member name -> short name */
	runbook: "",
	events: [],
	loads: [],
	catalog: {},
};

/* --- Helpers ------------------------------------------------------------------------------ */

/* Set the content of a section, and hide the section if it is empty. */
function fill(id, ...children) {
	const part = document.getElementById(id);
	const created = part.cloneNode(false);
	created.append(...children.flat(3).filter(Boolean));
	created.hidden = !created.firstChild;
	morph(part, created);
}

function name(of) {
	return view.names.get(of) || of;
}

/* Like fill(), but leave the section as it is, and mark it so, while text in it is selected. */
function fillUnlessSelected(id, ...children) {
	const part = document.getElementById(id);
	const selection = getSelection();
	if (!selection.isCollapsed && part.contains(selection.anchorNode))
		part.classList.add("held");
	else {
		part.classList.remove("held");
		fill(id, ...children);
	}
}

/* Build a table. Each column is [heading, cell class]. The first cell of each row is its header. A row of
 * the form { note } spans all columns and belongs to the row above it. */
function table(caption, columns, rows) {
	const head = ([text, kind]) => element("th", { scope: "col", class: kind }, text);
	const cell = (one, i) => element(i === 0 ? "th" : "td",
		{ scope: i === 0 && "row", class: [columns[i][1], one.tone].filter(Boolean).join(" ") || null },
		one.tone === undefined ? one : one.content);
	const line = (row) => (row.note ? element("tr", { class: "note" }, element("td", { colspan: columns.length }, row.note))
		: element("tr", {}, row.map(cell)));
	return element("div", { class: "scrolls", tabindex: "0", role: "region", "aria-label": caption },
		element("table", {}, element("caption", {}, caption), element("thead", {}, element("tr", {}, columns.map(head))),
			element("tbody", {}, rows.map(line))));
}

/* "RB-010, State Synchronization" */
function runbookLink(section) {
	const [runbook, ...rest] = section.split(", ");
	const heading = rest.join(", ");
	return runbook && element("a", { href: `page/runbook.html?${runbook}#${encodeURIComponent(heading)}` }, `${runbook}: ${heading}`);
}

function bytes(n) {
	const unit = [["GB", 1e9], ["MB", 1e6], ["kB", 1e3]].find(([, size]) => n >= size) || ["B", 1];
	return `${(n / unit[1]).toFixed(n < 10 * unit[1] ? 1 : 0)}\u00a0${unit[0]}`;
}

/* --- Members ------------------------------------------------------------------------------ */

const ROLES = { leader: "leader", learner: "learner", none: "not a member" };
const COLUMNS = [["Node"], ["State"], ["Lag", "number"], ["Disk free", "number"], ["Connections", "number wide-only"],
	["Clock offset", "number wide-only"]];
const SIDE_BY_SIDE = 4; /* maximum number of members for which both tables fit in one row */
const PAUSE = { least: 1000, showFor: 300e3 }; /* shortest pause to show, and for how long, in ms */

function isReachable(m) {
	return m.self || m.heard;
}

/* The state that a reachable member reports, or "draining", "stopping" or "not ready" in place of serving. */
function stateName(m) {
	if (!["serving", "degraded"].includes(m.state))
		return m.state || "unknown";
	const report = m.report || {};
	return report.stopping ? "stopping" : report.draining ? "draining" : m.self && !view.status.serving ? "not ready" : m.state;
}

function memberState(m) {
	const paused = m.report && m.report.paused_ms >= PAUSE.least && m.report.paused_ago_ms < PAUSE.showFor;
	const alarms = m.self ? view.status.alarms.length : m.report && m.report.n_alarms;
	if (m.refused)
		return { content: `rejected: ${m.refused.replaceAll("_", " ")}`, tone: "bad" };
	if (!isReachable(m))
		return { content: m.last_contact_ms === null ? "unreachable" : `unreachable for ${span(m.last_contact_ms)}`, tone: "bad" };
	return {
		content: [stateName(m), alarms > 0 && element("span", { class: "warn" }, `, ${plural(alarms, "alarm").replace(" ", "\u00a0")}`),
			!m.storing && element("b", { class: "bad" }, ", cannot write to disk"),
			paused && element("small", {}, `, was paused for ${span(m.report.paused_ms)}`)],
		tone: { fenced: "bad", serving: "good" }[stateName(m)] || "warn",
	};
}

function difference(ms) {
	return Math.abs(ms) < 1 ? span(0) : `${ms < 0 ? "−" : "+"}${span(Math.abs(ms))}`;
}

function memberRow(m) {
	const reachable = isReachable(m);
	const report = reachable && m.report;
	const version = report && report.software !== view.status.software && report.software;
	const tags = [m.self && "this node", ROLES[m.role], version].filter(Boolean).map((tag) => element("span", { class: "tag" }, tag));
	return [element("span", { title: m.name }, name(m.name), tags), memberState(m),
		reachable && m.lag !== null ? m.lag.toLocaleString("en") : "–",
		report && report.disk_free_bytes !== null ? bytes(report.disk_free_bytes) : "–",
		report ? report.clients.toLocaleString("en") : "–",
		reachable && !m.self && m.wall_offset_ms !== null ? difference(m.wall_offset_ms) : "–"];
}

function drawMembers() {
	fill("members", element("h2", {}, "Nodes"),
		table("As reported by each node. Lag is the number of unapplied log entries", COLUMNS,
			view.status.members.map(memberRow)));
}

/* Return a symbol with alternative text for screen readers. */
function sign(mark, word) {
	return [element("span", { "aria-hidden": "true" }, mark), element("span", { class: "visually-hidden" }, word)];
}

function connectivityCell(by, of) {
	const edge = view.status.edges.find((e) => e.to === by.name && e.from === of.name);
	if (by.name === of.name)
		return "";
	if (!edge || edge.up === null)
		return sign("?", "unknown");
	return { content: [edge.up ? sign("✓ ", "yes, ") : sign("✕ ", "no, "), element("small", {}, span(edge.age_ms))],
		tone: edge.up ? "" : "bad" };
}

function drawConnectivity() {
	const members = view.status.members;
	document.body.classList.toggle("many", members.length > SIDE_BY_SIDE);
	fill("connectivity", members.length > 1 && [element("h2", {}, "Connectivity"),
		table("Whether the node in each row receives heartbeats from each peer, and for how long",
			[["Node"], ...members.map((m) => [name(m.name)])],
			members.map((by) => [name(by.name), ...members.map((of) => connectivityCell(by, of))]))]);
}

/* --- The last hour ------------------------------------------------------------------------ */

/* The node sends only recent events. Assume that any state without an event has been unchanged since
 * the oldest one. */
function withCurrentState(status, events) {
	const line = { at: events.length ? events[0].at : status.wall_ms, node: status.node };
	const hasEvent = (m) => events.some((e) => (e.event === "seen" && e.peer === m.name) || (m.self && e.event === "state"));
	const wasReachable = (m) => {
		const change = events.find((e) => e.event === "member" && e.peer === m.name);
		return change ? !change.up : isReachable(m);
	};
	const states = status.members.filter((m) => m.state && !hasEvent(m)).flatMap((m) => [
		{ ...line, event: "seen", peer: m.name, to: m.state }, { ...line, event: "member", peer: m.name, up: wasReachable(m) }]);
	const leads = events.some((e) => e.event === "leader") ? []
		: [{ ...line, event: "leader", peer: status.leader, term: status.raft.term }];
	return [...states, ...leads, ...events];
}

/* Return another member's events on this node's clock. Nothing is known of it after they were read. */
function peerRecord(m) {
	const { events, events_until_ms } = nodeData(m);
	const stamp = (e) => ({ ...e, node: m.name, at: e.wall_ms - (m.wall_offset_ms ?? 0) });
	return events && { witness: m.name, events: [...withLostRuns(events.map(stamp)), stamp({ event: "lost", wall_ms: events_until_ms })] };
}

/* Return the argument for drawLanes(). */
function lastHour() {
	const { status, events } = view;
	const records = [{ witness: status.node, events: withCurrentState(status, withLostRuns(events)) },
		...status.members.filter((m) => !m.self).map(peerRecord).filter(Boolean)];
	const to = status.wall_ms;
	const from = Math.max(to - HOUR, Math.min(to - 10e3, ...records.map((record) => record.events[0]?.at ?? to)));
	return { from, to, nodes: status.members.map((m) => m.name), records };
}

function drawHour() {
	const timeline = lastHour();
	const { from, to } = timeline;
	const chart = drawLanes(timeline, Math.max(300, document.getElementById("hour").clientWidth - 34));
	const important = [...view.events, ...timeline.records.slice(1).flatMap((record) => record.events)]
		.filter((e) => e.at >= from && isImportant(e)).sort((a, b) => b.at - a.at);
	const items = (some) => element("ul", { class: "alarms events" }, some.map((e) =>
		element("li", {}, element("small", {}, `${clock(e.at, 12)} ${name(e.node)}: `), describeEvent(e, view.names))));
	const earlier = important.slice(EVENTS_SHOWN, EVENTS_LISTED);
	fill("hour", element("h2", {}, to - from === HOUR ? "The last hour" : `The last ${span(to - from)}`, element("small", {}, "UTC")),
		chart, drawLegend(chart), items(important.slice(0, EVENTS_SHOWN)),
		element("details", { hidden: earlier.length === 0 }, element("summary", {}, `${earlier.length} earlier`), items(earlier)));
}

/* --- Load --------------------------------------------------------------------------------- */

/* Return the increase of a histogram over `seconds`, ending `back` samples before the newest. */
function histogramDelta(kind, seconds, back = 0) {
	const at = view.loads.length - 1 - back;
	const now = view.loads[at];
	const before = view.loads[Math.max(0, at - seconds)];
	return { counts: now.load[kind].map((n, i) => n - before.load[kind][i]), seconds: (now.at - before.at) / 1000 };
}

function sum(counts) {
	return counts.reduce((a, b) => a + b, 0);
}

function rate({ counts, seconds }) {
	return seconds > 0 ? sum(counts) / seconds : 0;
}

/* Format the upper bound of the bucket that contains the quantile. */
function quantile(kind, counts, part) {
	const { load } = view.loads[0];
	const bounds = load[`${kind}_bounds_us`] ?? load.bounds_us;
	const format = (us) => (us < 1e6 ? `${us / 1e3} ms` : `${us / 1e6} s`);
	let left = sum(counts) * part;
	const bucket = counts.findIndex((n) => n > 0 && (left -= n) <= 0);
	return bucket >= 0 && bucket < bounds.length ? `≤ ${format(bounds[bucket])}` : `> ${format(bounds[bounds.length - 1])}`;
}

function spark(kind) {
	const values = view.loads.slice(1).map((_, i, all) => rate(histogramDelta(kind, 1, all.length - 1 - i)));
	const most = Math.max(1, ...values);
	const points = values.map((value, i) => `${HISTORY - values.length + i},${(27 - (value / most) * 25).toFixed(1)}`);
	const svg = shape("svg", { class: "spark", viewBox: `0 0 ${HISTORY} 28`, preserveAspectRatio: "none", "aria-hidden": "true" });
	svg.append(shape("path", { class: "base", d: `M0,27L${HISTORY},27` }),
		shape("path", { d: `M${points.join("L") || "0,27"}` }));
	return svg;
}

function stat(what, value, ...more) {
	const number = value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 1 : 0 });
	return element("div", {}, element("dt", {}, what), element("dd", {}, number, " ", more));
}

function loadStat([kind, what]) {
	const last = histogramDelta(kind, WINDOW);
	const latencies = [0.5, 0.99].map((part) => `p${part * 100} ${quantile(kind, last.counts, part)}`);
	return stat(what, rate(last), element("small", {}, "per second"), spark(kind),
		(sum(last.counts) > 0 ? latencies : ["idle"]).map((one) => element("small", { class: "latency" }, bindUnits(one))));
}

function drawLoad() {
	const kinds = [["mcp", "MCP requests"], ["operations", "Other operations"], ["disk", "Writes to disk"]];
	fill("load", element("h2", {}, "Load ", element("small", {}, `on ${name(view.status.node)}, last ${WINDOW}\u00a0s`)),
		element("dl", { class: "stats" }, kinds.map(loadStat)));
}

/* --- Catalog ------------------------------------------------------------------------------ */

const KINDS = {
	tools: "tool",
	resources: "resource",
	resourceTemplates: "resource template",
	prompts: "prompt",
	skills: "skill",
};

function drawCatalog() {
	const kinds = Object.entries(view.catalog).map(([kind, names]) => [KINDS[kind], Object.keys(names)])
		.filter(([, names]) => names.length > 0);
	fill("catalog", element("h2", {}, "Catalog ", element("small", {}, `on ${name(view.status.node)}`)),
		kinds.length === 0 && element("p", { class: "muted" }, "There are no tools, resources or prompts."),
		kinds.map(([kind, names]) => element("details", {}, element("summary", {}, plural(names.length, kind)),
			element("ul", { class: "names" }, names.map((one) => element("li", {}, printable(one)))))));
}

async function fetchCatalog() {
	const response = document.hidden ? null : await fetch("page/offers").catch(() => null);
	view.denied = Boolean(response) && [401, 403].includes(response.status);
	if (response && response.ok)
		view.catalog = await response.json();
}

/* --- Page updates ------------------------------------------------------------------------- */

function drawAbout() {
	const { status } = view;
	const link = (href, text) => element("a", { href }, text);
	fill("identity", element("b", {}, status.node),
		status.cluster_id && element("span", { class: "wide-only" }, ` of cluster ${status.cluster_id.slice(0, 8)}`));
	fill("about", `erlmcp ${status.software}, up for ${span(status.uptime_ms)}. This page is read-only. As text: `,
		link("health", "health"), ". ", link("page/runbook.html", "Runbooks"), ". ",
		view.service.account_url && [link(`${view.service.account_url.replace(/\/+$/, "")}/account`, "Your account"), "."]);
}

/* Show whether the data is current. Stale data loses its colors. */
function drawFreshness() {
	const last = view.status && `${clock(view.status.wall_ms)}\u00a0UTC`;
	const stale = isDisconnected() || view.healthOnly;
	document.body.classList.toggle("stale", stale && !view.limited);
	document.body.classList.toggle("limited", Boolean(view.limited));
	if (view.limited)
		drawLimited(view.limited);
	else
		fill("pulse", !last ? "connecting" : stale ? `stale since ${last}` : `live, ${last}`);
	if (view.health || view.limited || isDisconnected())
		drawSummary();
}

function draw() {
	drawFreshness();
	if (view.status && !view.limited) {
		[drawAlarms, drawService, drawUpstreams, drawFailures, drawMembers, drawConnectivity, drawHour, drawLoad, drawCatalog, drawAbout]
			.forEach((part) => part());
	}
}

/* Draw once for a burst of events, and leave a slow browser at least half of its time. */
function scheduleDraw() {
	if (view.drawTimer)
		return;
	view.drawTimer = setTimeout(() => {
		const start = performance.now();
		view.drawTimer = 0;
		draw();
		view.nextDrawAt = 2 * performance.now() - start;
	}, view.nextDrawAt - performance.now());
}

function applyLine(line) {
	const reported = JSON.parse(line);
	if (reported.event) {
		view.events.push({ ...reported, at: reported.wall_ms });
		return;
	}
	view.health = reported.health;
	view.healthOnly = !reported.status;
	if (!reported.status)
		return;
	view.status = reported.status;
	view.service = reported.service;
	view.runbook = reported.runbook;
	view.names = shorten(reported.status.members.map((m) => m.name));
	view.loads = [...view.loads, { at: reported.status.wall_ms, load: reported.load }].slice(-HISTORY);
	view.events = view.events.slice(-EVENTS_MAX);
	view.events.forEach((event) => (event.node = reported.status.node));
}

function onMessage(message) {
	if (view.fresh)
		Object.assign(view, { fresh: false, events: [], loads: [] });
	view.lastEventAt = performance.now();
	view.limited = null;
	view.denied = false;
	message.data.split("\n").forEach(applyLine);
	scheduleDraw();
}

/* Open the event stream, or close it while the tab is hidden to avoid load on the node. */
function follow() {
	if (view.stream)
		view.stream.close();
	view.stream = document.hidden ? null : new EventSource("page/events");
	if (!view.stream)
		return;
	view.stream.onopen = () => (view.fresh = true);
	view.stream.onmessage = onMessage;
	view.stream.onerror = ({ target }) => {
		if (target.readyState !== EventSource.CLOSED)
			return;
		fetchCatalog(); /* the stream does not reveal the status of its response */
		setTimeout(follow, RETRY_MS);
	};
	fetchCatalog();
}

document.addEventListener("visibilitychange", () => {
	view.resumedAt = performance.now();
	follow();
	drawFreshness();
});
document.addEventListener("click", ({ target }) => target.id === "copy" && copyEndpoint());
window.addEventListener("resize", draw);
setInterval(drawFreshness, 500);
setInterval(fetchCatalog, CATALOG_POLL_MS);
setTimeout(pollLimited, LIMITED.pollMs);
follow();
