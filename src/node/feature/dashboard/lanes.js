"use strict";
/* The status page's chart. Each node has a lane, colored by state and underlined while it is the leader.
 *
 *   timeline.from, .to   Unix time in milliseconds
 *   timeline.nodes       node names, one per lane
 *   timeline.records     a { witness, events } for each node, first the one that serves the page
 *
 * The events are the witness's ordered flight recorder events: {at, node, event, ...}. Where one record has a gap,
 * because its node was down, the others fill it. */

/* The name of each state, as in `erlmcp-admin cluster status`. */
const STATES = {
	serving: "serving",
	degraded: "degraded",
	fenced: "fenced",
	syncing: "syncing",
	forming: "forming",
	down: "stopped",
	gone: "unreachable",
	paused: "paused",
	unknown: "unknown",
};

/* Explanations for the legend. */
const MEANINGS = { degraded: " (serving with reduced redundancy)", fenced: " (rejecting requests)", syncing: " (catching up)",
	unknown: " (no record)" };

const PAUSE_MS = 500; /* shorter pauses are not drawn */
const LANE = { top: 28, height: 24, gap: 14, strip: 4 };

/* --- State intervals ---------------------------------------------------------------------- */

/* The events that begin or end a run of the witness, and its state after each. */
const RUN_EVENTS = { start: "forming", stop: "down", fatal: "down", crash: "down", lost: "unknown" };

/* Events that show the process running. Others, such as alarms, can precede the next start. */
const SIGNS_OF_LIFE = ["start", "state", "seen", "member", "leader", "vote", "clock", "paused", "writes"];

/* A process that is killed records nothing. It ended at some time after its last sign of life, so add
 * the event "lost" there. */
function withLostRuns(events) {
	const lastOfRun = new Set();
	let last = null;
	let hasEnded = false;
	for (const e of events) {
		if ((e.event === "start" || (e.event === "stop" && e.why === "startup failed")) && !hasEnded)
			lastOfRun.add(last);
		if (RUN_EVENTS[e.event])
			hasEnded = e.event !== "start";
		if (SIGNS_OF_LIFE.includes(e.event))
			last = e;
	}
	const lost = ({ at, node }) => ({ event: "lost", at, node, why: "The process ended at some time in this interval." });
	return events.flatMap((e) => (lastOfRun.has(e) ? [e, lost(e)] : [e]));
}

/* Return a node's states according to its own events. */
function ownStates(reported) {
	const spans = [{ state: reported[0].event === "state" ? reported[0].from : "unknown", from: -Infinity, why: "before" }];
	for (const e of reported)
		spans.push({ state: RUN_EVENTS[e.event] || e.to, from: e.at, why: e.why });
	return spans;
}

/* Return a node's states as observed by the witness. */
function seenStates({ witness, events }, node) {
	const spans = [{ state: "unknown", from: -Infinity, why: "" }];
	let last = "unknown";
	for (const e of events) {
		let state = null;
		if (RUN_EVENTS[e.event])
			state = last = "unknown";
		else if (e.peer === node && e.event === "seen")
			state = last = e.to;
		else if (e.peer === node && e.event === "member")
			state = e.up ? last : "gone";
		if (state !== null && state !== spans[spans.length - 1].state)
			spans.push({ state, from: e.at, why: `as seen by ${witness}` });
	}
	return spans;
}

/* End each span where the next begins, and clip the spans to the timeline. */
function closed(spans, timeline) {
	return spans.map((one, i) => ({ ...one, to: i + 1 < spans.length ? spans[i + 1].from : timeline.to }))
		.map((one) => ({ ...one, from: Math.max(one.from, timeline.from), to: Math.min(one.to, timeline.to) }))
		.filter((one) => one.to > one.from);
}

/* Give the spans this state while the witness was paused. A pause is recorded only when it ends. */
function withPauses(reported, spans, state) {
	const pauses = reported.filter((e) => e.event === "paused" && !e.busy && e.span_us >= PAUSE_MS * 1000);
	return pauses.reduce((all, { at, span_us }) => all.flatMap((one) => {
		const from = Math.max(one.from, at - span_us / 1000);
		const to = Math.min(one.to, at);
		return from >= to ? [one] : [{ ...one, to: from }, { state, from, to, why: "" }, { ...one, from: to }];
	}), spans).filter((one) => one.to > one.from);
}

/* Replace the unknown parts of some spans with what others show. Both cover the whole timeline. */
function fillGaps(spans, others) {
	return spans.flatMap((one) => (one.state !== "unknown" ? [one] : others
		.map((other) => ({ ...other, from: Math.max(other.from, one.from), to: Math.min(other.to, one.to) }))
		.filter((other) => other.to > other.from)));
}

/* Join neighboring spans that come from different records but show the same. */
function joined(spans) {
	const all = [];
	for (const one of spans) {
		if (all.at(-1)?.state === one.state && all.at(-1).term === one.term)
			all.at(-1).to = one.to;
		else
			all.push({ ...one });
	}
	return all;
}

function statesInRecord(timeline, record, node) {
	const reported = record.events.filter((e) => e.node === node && (e.event === "state" || RUN_EVENTS[e.event]));
	const spans = reported.length ? ownStates(reported) : seenStates(record, node);
	return withPauses(record.events, closed(spans, timeline), node === record.witness ? "paused" : "unknown");
}

/* A node's own record comes first. */
function statesOf(timeline, node) {
	const records = timeline.records.toSorted((a, b) => (b.witness === node) - (a.witness === node));
	return joined(records.map((record) => statesInRecord(timeline, record, node)).reduce(fillGaps));
}

function rolesInRecord(timeline, record, node) {
	const spans = [{ state: "unknown", from: -Infinity }];
	for (const e of record.events) {
		if (e.event === "leader")
			spans.push({ state: e.peer === node ? "leads" : "follows", from: e.at, term: e.term });
		else if (RUN_EVENTS[e.event])
			spans.push({ state: "unknown", from: e.at });
	}
	return closed(spans, timeline);
}

function leaderSpans(timeline, node) {
	return joined(timeline.records.map((record) => rolesInRecord(timeline, record, node)).reduce(fillGaps))
		.filter((one) => one.state === "leads");
}

/* --- Drawing ------------------------------------------------------------------------------ */

function shape(name, attributes, text) {
	const created = document.createElementNS("http://www.w3.org/2000/svg", name);
	for (const [key, value] of Object.entries(attributes))
		created.setAttribute(key, value);
	if (text !== undefined)
		created.textContent = text;
	return created;
}

/* Choose round tick times that fit the available space. */
function ticksOf(timeline, room) {
	const steps = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1e3, 2e3, 5e3, 10e3, 15e3, 30e3, 60e3, 120e3, 300e3, 600e3, 900e3, 1800e3,
		3600e3, 2 * 3600e3, 3 * 3600e3, 6 * 3600e3, 12 * 3600e3, 86400e3];
	const step = steps.find((one) => (timeline.to - timeline.from) / one <= room) || 7 * 86400e3;
	const ticks = [];
	for (let at = Math.ceil(timeline.from / step) * step; at <= timeline.to; at += step)
		ticks.push(at);
	return { ticks, digits: step >= 60e3 ? 5 : step >= 1e3 ? 8 : 12 };
}

/* SVG drawing surface. x(at) converts a time to a horizontal position. */
class Canvas {
	constructor(timeline, width) {
		const longest = Math.max(...[...shorten(timeline.nodes).values()].map((name) => name.length));
		this.timeline = timeline;
		this.narrow = width < 600; /* draw names above the lanes */
		this.left = this.narrow ? 0 : Math.min(260, 16 + longest * 8);
		this.width = width;
		this.lane = LANE.height + LANE.gap + (this.narrow ? 18 : 0);
		this.bottom = LANE.top + timeline.nodes.length * this.lane;
		this.height = this.bottom + 2;
		this.svg = shape("svg", { class: "lanes", viewBox: `0 0 ${width} ${this.height}`, width, height: this.height, role: "img" });
	}

	x(at) {
		return this.left + ((at - this.timeline.from) / (this.timeline.to - this.timeline.from)) * (this.width - this.left - 1);
	}

	add(name, attributes, text) {
		this.svg.append(shape(name, attributes, text));
		return this.svg.lastChild;
	}

	line(kind, at, y1, y2) {
		return this.add("line", { class: kind, x1: this.x(at).toFixed(1), x2: this.x(at).toFixed(1), y1, y2 });
	}

	bar(kind, { from, to }, y, height, tip) {
		const width = Math.max(1.5, this.x(to) - this.x(from)).toFixed(1);
		this.add("rect", { class: kind, x: this.x(from).toFixed(1), y, width, height }).append(shape("title", {}, tip));
	}
}

function drawTicks(canvas) {
	const { ticks, digits } = ticksOf(canvas.timeline, Math.max(2, (canvas.width - canvas.left) / (canvas.narrow ? 80 : 100)));
	for (const at of ticks) {
		const x = canvas.x(at);
		const anchor = x > canvas.width - 40 ? "end" : x < canvas.left + 20 ? "start" : "middle";
		canvas.line("tick", at, 20, canvas.height);
		canvas.add("text", { class: "small", x: x.toFixed(1), y: 13, "text-anchor": anchor }, clock(at, digits));
	}
}

function drawLane(canvas, node, name, states, y) {
	canvas.add("text", { class: "name", x: 0, y: canvas.narrow ? y - 5 : y + 17 }, name);
	for (const one of states) {
		const word = STATES[one.state] || one.state;
		const room = canvas.x(one.to) - canvas.x(one.from);
		const label = room > word.length * 7 + 12 && word;
		canvas.bar(one.state, one, y, LANE.height,
			`${word}, ${clock(one.from)} to ${clock(one.to)} (${span(one.to - one.from)}). ${one.why || ""}`);
		if (label)
			canvas.add("text", { class: `on-${one.state}`, x: (canvas.x(one.from) + 6).toFixed(1), y: y + 16 }, label);
	}
	for (const one of leaderSpans(canvas.timeline, node)) {
		canvas.bar("leads", one, y + LANE.height, LANE.strip, `leader in term ${one.term}`);
		if (one.from > canvas.timeline.from)
			canvas.line("election", one.from, 20, canvas.bottom - 6);
	}
}

/* Return the chart as an SVG element. */
function drawLanes(timeline, width) {
	const names = shorten(timeline.nodes);
	const states = new Map(timeline.nodes.map((node) => [node, statesOf(timeline, node)]));
	const canvas = new Canvas(timeline, width);
	canvas.svg.setAttribute("aria-label", describeChart(timeline, states, names));
	drawTicks(canvas);
	timeline.nodes.forEach((node, i) =>
		drawLane(canvas, node, names.get(node), states.get(node), LANE.top + i * canvas.lane + (canvas.narrow ? 18 : 0)));
	return canvas.svg;
}

/* Describe for screen readers when each node was not serving. */
function describeChart(timeline, states, names) {
	const reported = timeline.nodes.map((node) => {
		const spans = states.get(node).filter((one) => !["serving", "degraded"].includes(one.state));
		const some = spans.slice(-3).map((one) =>
			`${STATES[one.state] || one.state} from ${clock(one.from)} for ${span(one.to - one.from)}`);
		return `${names.get(node)}: ${spans.length > 3 ? "most recently " : ""}${list(some) || "serving throughout"}`;
	});
	return `${clock(timeline.from)} to ${clock(timeline.to)} UTC. ${reported.join(". ")}.`;
}

/* Build a legend of the states that appear in the chart. */
function drawLegend(chart) {
	const used = Object.keys(STATES).filter((state) => chart.querySelector(`rect.${state}`));
	const item = (kind, text) => element("li", {}, element("i", { class: kind }), text);
	return element("ul", { class: "key" }, used.map((state) => item(state, STATES[state] + (MEANINGS[state] || ""))),
		chart.querySelector("rect.leads") && item("leads", "leader"));
}
