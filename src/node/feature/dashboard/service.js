"use strict";
/* The MCP service on the status page: its endpoint, the upstreams of every node, and recently failed calls.
 * Each node decides whether an upstream is failing there (upstream/diagnostics/verdict.h); this page only
 * shows that. Upstreams and clients control much of this text, which is only ever inserted as text. */

const STALE_MS = 7000; /* nodes are queried every 2 s, with a timeout of 3 s */
const RECENT_WINDOW = "5\u00a0min"; /* of recent_calls and recent_failures */
const RECENT_WINDOW_MS = 300e3;
const FAILURES = { shown: 5, most: 40, perNode: 10, windowMs: 3600e3 };
const OUTCOMES = {
	error: "the upstream failed or returned a JSON-RPC error",
	unknown: "a mutating call may or may not have taken effect",
	unavailable: "the call was not executed",
	tool_error: "the tool reported an error",
};

/* By failing_kind. */
const FAILING_RUNBOOKS = { stalls: "RB-011, Timeouts", timeouts: "RB-011, Timeouts", handshake: "RB-011, Crash at startup" };
const byName = new Intl.Collator("en", { numeric: true }).compare;

let copiedAt = -Infinity;

/* --- Data --------------------------------------------------------------------------------- */

function nodeData(m) {
	return view.service.nodes.find((node) => node.name === m.name) || { age_ms: null, error: null };
}

/* Return whether the data from a member is "current", "loading", "stale" or "unreachable". */
function dataState(m) {
	const data = nodeData(m);
	const justReached = view.status.edges.some((e) => e.from === m.name && e.to === view.status.node && e.age_ms < STALE_MS);
	if (!isReachable(m))
		return "unreachable";
	if (data.age_ms !== null && data.age_ms < STALE_MS && (m.self || (m.report && m.report.age_ms < STALE_MS)))
		return "current";
	return !data.error && (justReached || view.status.wall_ms - view.loads[0].at < STALE_MS) ? "loading" : "stale";
}

/* Add up the recent calls of upstreams. A call that several nodes have tried counts only on the last one. */
function countCalls(upstreams) {
	const rerouted = sum(upstreams.map((u) => u.recent_rerouted || 0));
	const calls = sum(upstreams.map((u) => u.recent_calls || 0)) - rerouted;
	const failures = sum(upstreams.map((u) => u.recent_failures || 0)) - rerouted;
	return { calls, failures, toolErrors: sum(upstreams.map((u) => u.recent_tool_errors || 0)) };
}

/* The state of an upstream on one node, as in `erlmcp-admin upstreams`. */
function upstreamState(u) {
	return u.failing && u.state !== "failed" ? "failing" : u.state;
}

function isDown(u) {
	return ["failed", "failing"].includes(upstreamState(u));
}

/* Too few calls for a verdict still do not show that an upstream works. */
function hasNoSuccess({ calls, failures, toolErrors }) {
	return calls > 0 && failures + toolErrors >= calls;
}

function hasErrors({ failures, toolErrors }) {
	return failures + toolErrors > 0;
}

function isHealthy(row) {
	return !row.trouble && !hasNoSuccess(row) && !row.current.some((cell) => cell.upstream.state === "starting");
}

/* Return one row per upstream, unhealthy ones first, with a cell per member. Only current data is counted. */
function upstreamRows() {
	const nodes = view.status.members.map((m) => ({ member: m, data: dataState(m),
		named: new Map((nodeData(m).upstreams || []).map((u) => [u.name, u])) }));
	const rows = [...new Set(nodes.flatMap((node) => [...node.named.keys()]))].sort(byName).map((key) => {
		const cells = nodes.map(({ member, data, named }) => ({ member, data, upstream: named.get(key) }));
		const current = cells.filter((cell) => cell.data === "current" && cell.upstream);
		const counts = countCalls(current.map((cell) => cell.upstream));
		const down = current.filter((cell) => isDown(cell.upstream));
		return { name: printable(key), cells, current, down, ...counts, trouble: down.length > 0 };
	});
	return rows.sort((a, b) => b.trouble - a.trouble || hasNoSuccess(b) - hasNoSuccess(a));
}

function errorRate({ calls, failures, toolErrors }) {
	const value = (100 * (failures + toolErrors)) / calls;
	if (calls === 0)
		return "–";
	return value > 0 && value < 0.1 ? "<0.1%" : `${value > 0 && value < 10 ? value.toFixed(1) : Math.floor(value)}%`;
}

/* "80 of 80 calls failed", "3 of 30 calls failed and 27 returned a tool error", or "" if neither happened */
function describeCounts({ calls, failures, toolErrors }) {
	const parts = [[failures, "failed"], [toolErrors, "returned a tool error"]].filter(([n]) => n > 0);
	return list(parts.map(([n, what], i) => `${n.toLocaleString("en")} ${i === 0 ? `of ${plural(calls, "call")} ` : ""}${what}`));
}

/* "14 calls waiting, the oldest for 40 s", or "" if none is */
function describeWaiting(upstreams) {
	const calls = sum(upstreams.map((u) => u.calls));
	const ages = upstreams.filter((u) => u.calls > 0).map((u) => u.oldest_call_ms);
	const age = ages.every(Number.isFinite) ? `${calls > 1 ? ", the oldest" : ""} for ${span(Math.max(0, ...ages))}` : "";
	return calls === 0 ? "" : `${plural(calls, "call")} waiting${age}`;
}

/* Return the ID of a call that shows the problem of an upstream, if there is one. */
function exampleRequestId(row) {
	const upstreams = [...row.down, ...row.current].map((cell) => cell.upstream);
	const stalled = upstreams.find((u) => u.failing_kind === "stalls");
	const failed = upstreams.find((u) => (u.failing || u.recent_failures + u.recent_tool_errors > 0) && u.last_call_error_request_id);
	return stalled?.stalled_request_id ?? failed?.last_call_error_request_id
		?? recentFailures().find((call) => call.upstream && printable(call.upstream) === row.name)?.request_id;
}

/* The error behind the state of an upstream on one node, if any. */
function lastError(u) {
	if (u.state === "failed")
		return u.why;
	if (["stalls", "handshake"].includes(u.failing_kind))
		return u.failing_cause;
	if (u.failing && u.list_error && u.failing_cause === u.list_error)
		return u.list_error;
	return (u.failing || u.recent_failures > 0) && (u.last_call_error || u.list_error);
}

function upstreamRunbook(row) {
	const failed = row.down.find((cell) => cell.upstream.state === "failed");
	if (!failed)
		return row.down.map((cell) => FAILING_RUNBOOKS[cell.upstream.failing_kind]).find(Boolean) ?? "RB-011, Running but failing";
	return failed.upstream.why?.startsWith("skipped:") ? "RB-011, Invalid configuration" : "RB-011, Crash at startup";
}

/* "Upstream search is failing on node2: 8 of 9 calls failed in the last 5 min. Last error: ..." */
function describeTrouble(row) {
	const on = (state) => row.down.filter((cell) => upstreamState(cell.upstream) === state).map((cell) => cell.member);
	const where = [on("failed").length > 0 && `has failed on ${nodeList(on("failed"))}`,
		on("failing").length > 0 && `is failing on ${nodeList(on("failing"))}`].filter(Boolean).join(", and ") || "has had no successful call";
	const counts = describeCounts(row);
	const waiting = describeWaiting(row.current.map((cell) => cell.upstream));
	const error = [...row.down, ...row.current].map((cell) => lastError(cell.upstream)).find(Boolean);
	const id = exampleRequestId(row);
	return ["Upstream ", element("b", {}, element("bdi", {}, row.name)), ` ${where}${counts && `: ${counts} in the last ${RECENT_WINDOW}`}. `,
		waiting ? `${waiting}. ` : null,
		id ? ["Request ID: ", element("code", { class: "id" }, printable(id)), ". "] : null,
		error ? ["Last error: ", element("samp", {}, bindUnits(printable(error)))] : null];
}

/* --- Endpoint and totals ------------------------------------------------------------------ */

/* The node cannot know the address of a load balancer or whether it terminates TLS, but the browser does. */
function endpoint() {
	return view.service.public_url || new URL("mcp", location.origin + location.pathname).href;
}

/* The clipboard API is missing on plain HTTP, except on localhost. */
async function copyEndpoint() {
	getSelection().selectAllChildren(document.getElementById("endpoint"));
	const written = navigator.clipboard && await navigator.clipboard.writeText(endpoint()).then(() => true, () => false);
	if (written || document.execCommand("copy"))
		copiedAt = performance.now();
	drawService();
}

/* "Servers and rules: revision 7, by ann via control socket, ..., rollback to 5, forced" */
function describeRevision(revision) {
	if (!revision)
		return "Servers and rules: no revision, so this node serves its own files";
	const by = [revision.author, revision.via].filter(Boolean).map(printable).join(" via ");
	const marks = [revision.rollback_to > 0 && `rollback to ${revision.rollback_to}`, revision.forced && "forced"].filter(Boolean);
	return ["Servers and rules: ", element("strong", {}, `revision ${revision.number}`),
		marks.length > 0 && element("span", { class: "warn" }, ` (${marks.join(", ")})`),
		", by ", element("bdi", {}, by), `, ${day(revision.time_ms)} ${clock(revision.time_ms, 5)} UTC`];
}

/* A node keeps its counts in memory, so a restart loses them. */
function hasStartedRecently(m) {
	const uptime = m.self ? view.status.uptime_ms : m.report?.uptime_ms;
	return dataState(m) === "current" && uptime < RECENT_WINDOW_MS;
}

function drawService() {
	const rows = upstreamRows();
	const known = rows.filter((row) => row.current.length > 0);
	const counts = countCalls(rows.flatMap((row) => row.current.map((cell) => cell.upstream)));
	const healthy = known.filter(isHealthy).length;
	const missing = view.status.members.filter((m) => ["stale", "unreachable"].includes(dataState(m)));
	const started = view.status.members.filter(hasStartedRecently);
	const item = (what, value, tone) => element("div", {}, element("dt", {}, what), element("dd", { class: tone }, value));
	fill("service", element("div", {}, element("h2", {}, "MCP endpoint"),
		element("p", { class: "endpoint" }, element("code", { id: "endpoint" }, endpoint()),
			element("button", { id: "copy", type: "button", "aria-live": "polite" }, performance.now() - copiedAt < 2000 ? "Copied" : "Copy"))),
	element("dl", { class: "stats" },
		item("Healthy upstreams", `${healthy}\u00a0of\u00a0${known.length}`, healthy < known.length && "bad"),
		item(`Calls, ${RECENT_WINDOW}`, counts.calls.toLocaleString("en")),
		item(`Error rate, ${RECENT_WINDOW}`, errorRate(counts), healthy < known.length && hasErrors(counts) && "bad"),
		item("MCP sessions", view.service.sessions.toLocaleString("en"))),
	element("p", { class: "partial", id: "revision" }, describeRevision(view.service.revision)),
	started.length > 0 && element("p", { class: "partial" },
		`${nodeList(started)} started within the last ${RECENT_WINDOW}, and calls from before a node's start are not counted.`),
	missing.length > 0 && element("p", { class: "partial" }, `Upstreams and calls on ${nodeList(missing)} are not counted.`));
}

/* --- Upstreams ---------------------------------------------------------------------------- */

function upstreamCell({ member, data, upstream: u }) {
	const detail = (text) => text && element("small", { class: "detail" }, text);
	if (data === "loading")
		return { content: "loading", tone: "muted" };
	if (data !== "current")
		return { content: ["unknown", u && detail(`was ${upstreamState(u)} ${span(nodeData(member).age_ms)} ago`)], tone: "muted" };
	if (!u)
		return { content: "not configured", tone: "warn" };
	const counts = countCalls([u]);
	const mark = isDown(u) ? "✕" : u.state === "up" ? "●" : "○";
	return {
		content: [element("span", { class: "state" }, element("span", { "aria-hidden": "true" }, `${mark} `), upstreamState(u)),
			detail(u.state === "failed" && `for ${span(u.state_ms)}`),
			detail(!isDown(u) && hasNoSuccess(counts) && "no recent success"),
			detail(counts.failures > 0 && `${counts.failures.toLocaleString("en")} of ${counts.calls.toLocaleString("en")} failed`),
			detail(counts.toolErrors > 0 && plural(counts.toolErrors, "tool error")),
			detail(u.recent_rerouted > 0 && `${u.recent_rerouted.toLocaleString("en")} passed to another node`),
			detail(u.restarts > 0 && plural(u.restarts, "restart"))],
		tone: isDown(u) ? "bad" : u.state === "starting" || hasNoSuccess(counts) ? "warn" : u.state === "up" ? "good" : "",
	};
}

/* The same error has other durations, counts, times and PIDs on each node. */
function errorKey(text) {
	return text.replace(/((?:HTTP|status|signal) \d+)|\d/g, "$1");
}

/* List the distinct errors of an upstream, with the nodes that report each. Returns null if it has none. */
function upstreamNote(row) {
	const errors = new Map();
	for (const { member, upstream: u } of row.current) {
		const text = lastError(u);
		if (!text)
			continue;
		const known = errors.get(errorKey(text)) || { text, members: [] };
		errors.set(errorKey(text), { ...known, members: [...known.members, member] });
	}
	const lines = [...errors.values()].map(({ text, members }) =>
		element("p", {}, `Last error on ${nodeList(members)}: `, element("samp", {}, bindUnits(printable(text)))));
	return lines.length === 0 ? null : { note: element("div", { class: row.trouble ? "errors urgent" : "errors" }, lines,
		row.trouble && element("p", {}, "Next: ", element("code", {}, `erlmcp-admin logs ${row.name}`), ". ", runbookLink(upstreamRunbook(row)))) };
}

function upstreamRow(row) {
	const versions = [...new Set(row.current.map((cell) => cell.upstream.version).filter(Boolean))];
	const latencies = row.current.map((cell) => cell.upstream.p99_ms).filter((ms) => ms !== null);
	const waiting = describeWaiting(row.current.map((cell) => cell.upstream));
	return [[row.name, " ", element("small", { class: "wide-only" }, printable(versions.join(", "))),
		Boolean(waiting) && element("small", { class: "detail" }, waiting)], ...row.cells.map(upstreamCell),
		row.calls.toLocaleString("en"), { content: errorRate(row), tone: !isHealthy(row) && hasErrors(row) ? "bad" : "" },
		latencies.length === 0 ? "–" : span(Math.max(...latencies))];
}

function drawUpstreams() {
	const rows = upstreamRows();
	const heading = (m) => [name(m.name), ["stale", "unreachable"].includes(dataState(m))
		&& element("span", { class: "detail bad", title: nodeData(m).error }, isReachable(m) ? "no response" : "unreachable")];
	const columns = [["Upstream"], ...view.status.members.map((m) => [heading(m)]),
		["Calls", "number wide-only"], ["Error rate", "number wide-only"], ["p99", "number wide-only"]];
	fill("servers", element("h2", {}, "Upstreams"), rows.length === 0
		? element("p", { class: "muted" }, prose("No upstreams are configured. " + (view.service.revision
			? "Add them with `erlmcp-admin apply --servers FILE`." : "Define them in the file that `mcp_servers_file` names.")))
		: table(`State on each node. Counts cover the last ${RECENT_WINDOW}; the error rate includes tool errors`, columns,
			rows.flatMap((row) => [upstreamRow(row), upstreamNote(row)]).filter(Boolean)));
}

/* --- Recent failures ---------------------------------------------------------------------- */

function failureItem(call) {
	const target = [call.upstream, call.tool || call.method].filter(Boolean).map(printable).join(" / ");
	const facts = [`on ${name(call.node)}`, Number.isFinite(call.duration_ms) && `after ${span(call.duration_ms)}`,
		call.user && `for ${printable(call.user)}`];
	const reason = [call.reason, call.detail].filter(Boolean).join("; ");
	return element("li", {}, element("span", { class: "muted" }, clock(call.at)),
		element("span", { class: call.outcome === "tool_error" ? "warn" : "bad", title: OUTCOMES[call.outcome] }, call.outcome),
		element("span", { class: "target" }, element("bdi", {}, target), " ", element("small", {}, facts.filter(Boolean).join(" ")),
			Boolean(call.reason) && [element("br"), element("small", {}, element("bdi", {}, printable(reason)))]),
		element("code", { class: "id" }, printable(call.request_id || "")));
}

/* Return the failed calls of all nodes, latest first. */
function recentFailures() {
	return view.service.nodes
		.flatMap((node) => (node.failures || []).map((call) => ({ ...call, node: node.name, at: Date.parse(call.time) })))
		.filter((call) => Object.hasOwn(OUTCOMES, call.outcome) && view.status.wall_ms - call.at < FAILURES.windowMs)
		.sort((a, b) => b.at - a.at);
}

function drawFailures() {
	const calls = recentFailures().slice(0, FAILURES.most);
	const missing = view.status.members.filter((m) => dataState(m) !== "current");
	const lostBefore = Math.max(0, ...view.service.nodes.flatMap((node) => (node.failures || []).map((one) => one.before_ms || 0)));
	const hasGap = view.status.wall_ms - lostBefore < FAILURES.windowMs;
	const isCut = view.service.nodes.some((node) => calls.filter((call) => call.node === node.name).length >= FAILURES.perNode);
	const items = (some) => element("ul", { class: "failures" }, some.map(failureItem));
	const earlier = calls.slice(FAILURES.shown);
	fillUnlessSelected("failures", element("h2", {}, "Recent failures ", element("small", {}, "last hour, UTC, with request IDs")),
		calls.length === 0 ? element("p", { class: "muted" }, missing.length > 0 || hasGap ? "None known." : "No call has failed.")
			: items(calls.slice(0, FAILURES.shown)),
		element("details", { hidden: earlier.length === 0 }, element("summary", {}, `${earlier.length} earlier`), items(earlier)),
		calls.length > 0 && element("p", { class: "partial" }, prose("For the full record, run `erlmcp-admin calls --request-id ID`.")),
		isCut && element("p", { class: "partial" }, "Only the latest failures of each node are listed."),
		hasGap && element("p", { class: "partial" }, `Failures before ${clock(lostBefore)} may be missing, because not all records were kept.`),
		missing.length > 0 && element("p", { class: "partial" }, `Failures on ${nodeList(missing)} may be missing.`));
}
