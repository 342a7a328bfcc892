"use strict";
/* The picture of an incident: a lane for each node, coloured by its state, a strip on it while it leads, and a row for each
 * pair of nodes between which the network was cut. The live page and `erlmcp-admin timeline --html` draw the same.
 *
 *   story.from, .to   milliseconds since 1970
 *   story.nodes       names, a lane each
 *   story.silent      those of them that did not answer
 *   story.witness     the only node that was asked: the other lanes are what it saw. Or nothing: all were
 *   story.events      lines of flight recorders in the order of the story: {at, node, event, ...} */

const STATES = {
	serving: "serving",
	degraded: "serving without some member",
	fenced: "fenced: serves nobody",
	syncing: "catching up",
	forming: "forming",
	down: "stopped",
	gone: "not heard",
	paused: "paused: did not run",
	unknown: "not known",
};

/* ... where there is less room */
const LABELS = { degraded: "one away", gone: "lost", unknown: "?" };

const PAUSE_MS = 500; /* shorter ones nobody sees */
const LANE = { top: 28, height: 24, gap: 14, strip: 4, cut: 8 };

/* --- What was when ------------------------------------------------------------------------ */

/* When others lost sight of a node for good, between two moments; null: they did not. */
function lostAt(story, node, after, before) {
	const lost = new Map();
	for (const e of story.events) {
		if (e.event !== "member" || e.peer !== node || e.at < after || e.at > before)
			continue;
		if (e.up)
			lost.delete(e.node);
		else
			lost.set(e.node, e.at);
	}
	return lost.size ? Math.min(...lost.values()) : null;
}

/* A process that is killed says no goodbye: it was gone when others lost it. */
function endedAt(story, node, spans, at) {
	const last = spans[spans.length - 1];
	const lost = ["down", "unknown"].includes(last.state) ? null : lostAt(story, node, last.from, at);
	if (lost !== null)
		spans.push({ state: "gone", from: lost, why: "not heard by the others" });
}

/* What a node recorded of itself. */
function ownStates(story, node, told) {
	const spans = [{ state: told[0].event === "state" ? told[0].from : "unknown", from: -Infinity, why: "before" }];
	for (const e of told) {
		if (e.event === "start")
			endedAt(story, node, spans, e.at);
		const state = { state: e.to, start: "forming" }[e.event] || "down";
		spans.push({ state, from: e.at, why: e.why });
	}
	if (story.silent.includes(node))
		endedAt(story, node, spans, Infinity);
	return spans;
}

/* What another one saw of it. */
function seenBy(story, node, witness) {
	const spans = [{ state: "unknown", from: -Infinity, why: "" }];
	let last = "unknown";
	for (const e of story.events.filter((one) => one.node === witness)) {
		let state = null;
		if (e.event === "start" || e.event === "stop")
			state = last = "unknown";
		else if (e.peer === node && e.event === "seen")
			state = last = e.to;
		else if (e.peer === node && e.event === "member")
			state = e.up ? last : "gone";
		if (state !== null && state !== spans[spans.length - 1].state)
			spans.push({ state, from: e.at, why: `as ${witness} saw it` });
	}
	return spans;
}

/* Of who is silent counts what anybody saw: a witness may have been cut off itself. */
function seenStates(story, node) {
	const views = witnessesOf(story, node).map((witness) => closed(seenBy(story, node, witness), story));
	const edges = [...new Set([story.from, ...views.flat().map((one) => one.from)])].sort((a, b) => a - b);
	const spans = [];
	for (const at of edges) {
		const seen = views.map((view) => view.find((one) => one.from <= at && at < one.to)).filter(Boolean);
		const best = seen.find((one) => !["gone", "unknown"].includes(one.state)) || seen.find((one) => one.state === "gone") ||
			{ state: "unknown", why: "" };
		if (!spans.length || spans[spans.length - 1].state !== best.state)
			spans.push({ ...best, from: at });
	}
	return spans;
}

function witnessesOf(story, node) {
	const about = story.events.filter((e) => e.peer === node && (e.event === "seen" || e.event === "member"));
	return story.witness ? [story.witness] : [...new Set(about.map((e) => e.node))];
}

/* Spans end where the next one begins; what lies outside is left out. */
function closed(spans, story) {
	return spans.map((one, i) => ({ ...one, to: i + 1 < spans.length ? spans[i + 1].from : story.to }))
		.map((one) => ({ ...one, from: Math.max(one.from, story.from), to: Math.min(one.to, story.to) }))
		.filter((one) => one.to > one.from);
}

/* While `by` did not hear it. */
function deafTimes(story, by, node) {
	const spans = [];
	for (const e of story.events) {
		if (e.node === by && ((e.event === "member" && e.peer === node) || e.event === "start" || e.event === "stop"))
			spans.push({ lost: e.event === "member" && !e.up, from: e.at });
	}
	return closed(spans, story).filter((one) => one.lost);
}

function overlaps(some, others) {
	return some.flatMap((a) => others.map((b) => ({ from: Math.max(a.from, b.from), to: Math.min(a.to, b.to) })))
		.filter((one) => one.from < one.to);
}

/* A process that did not run says so afterwards; until then it seemed to go on. */
function withPauses(told, spans) {
	const pauses = told.filter((e) => e.event === "paused" && !e.busy && e.span_us >= PAUSE_MS * 1000);
	return pauses.reduce((all, { at, span_us }) => all.flatMap((one) => {
		const from = Math.max(one.from, at - span_us / 1000);
		const to = Math.min(one.to, at);
		return from >= to ? [one] : [{ ...one, to: from }, { state: "paused", from, to, why: "" }, { ...one, from: to }];
	}), spans).filter((one) => one.to > one.from);
}

function statesOf(story, node) {
	const own = story.events.filter((e) => e.node === node);
	const told = own.filter((e) => ["state", "start", "stop", "fatal"].includes(e.event));
	return told.length ? withPauses(own, closed(ownStates(story, node, told), story))
		: closed(seenStates(story, node), story);
}

function reignsOf(story, node) {
	const by = story.events.some((e) => e.node === node) ? node : witnessesOf(story, node)[0];
	const spans = [];
	for (const e of story.events) {
		if (e.node === by && ["leader", "start", "stop"].includes(e.event))
			spans.push({ leads: e.event === "leader" && e.peer === node, from: e.at, term: e.term });
	}
	return closed(spans, story).filter((one) => one.leads);
}

/* Who did not hear each other though both ran. */
function cutsOf(story, states) {
	const runs = (node) => states.get(node).filter((one) => !["down", "gone", "paused", "unknown"].includes(one.state));
	const rows = [];
	story.nodes.forEach((a, i) => story.nodes.slice(i + 1).forEach((b) => {
		const spans = [[a, b], [b, a]].flatMap(([by, node]) => overlaps(overlaps(deafTimes(story, by, node), runs(a)), runs(b))
			.map((one) => ({ ...one, by, node })));
		if (spans.length)
			rows.push({ a, b, spans });
	}));
	return rows;
}

/* --- Drawing ------------------------------------------------------------------------------ */

function shape(name, attributes, text) {
	const made = document.createElementNS("http://www.w3.org/2000/svg", name);
	for (const [key, value] of Object.entries(attributes))
		made.setAttribute(key, value);
	if (text !== undefined)
		made.textContent = text;
	return made;
}

/* Round times: as many as there is room for. */
function ticksOf(story, room) {
	const steps = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1e3, 2e3, 5e3, 10e3, 15e3, 30e3, 60e3, 120e3, 300e3, 600e3, 900e3, 1800e3,
		3600e3, 2 * 3600e3, 3 * 3600e3, 6 * 3600e3, 12 * 3600e3, 86400e3];
	const step = steps.find((one) => (story.to - story.from) / one <= room) || 7 * 86400e3;
	const ticks = [];
	for (let at = Math.ceil(story.from / step) * step; at <= story.to; at += step)
		ticks.push(at);
	return { ticks, digits: step >= 60e3 ? 5 : step >= 1e3 ? 8 : 12 };
}

/* What a picture is made with: x(at) is where a moment is. */
class Canvas {
	constructor(story, width, rows) {
		const longest = Math.max(...[...shorten(story.nodes).values()].map((name) => name.length));
		this.story = story;
		this.narrow = width < 600; /* names stand above their lanes */
		this.left = this.narrow ? 0 : Math.min(260, 16 + longest * (rows ? 15 : 8));
		this.width = width;
		this.lane = LANE.height + LANE.gap + (this.narrow ? 18 : 0);
		this.row = this.narrow ? 34 : 22;
		this.bottom = LANE.top + story.nodes.length * this.lane;
		this.height = this.bottom + rows * this.row + 2;
		this.svg = shape("svg", { class: "lanes", viewBox: `0 0 ${width} ${this.height}`, width, height: this.height, role: "img" });
	}

	x(at) {
		return this.left + ((at - this.story.from) / (this.story.to - this.story.from)) * (this.width - this.left - 1);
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
	const { ticks, digits } = ticksOf(canvas.story, Math.max(2, (canvas.width - canvas.left) / (canvas.narrow ? 80 : 100)));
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
		const label = [word, LABELS[one.state] || one.state].find((text) => room > text.length * 7 + 12);
		canvas.bar(one.state, one, y, LANE.height,
			`${word}, ${clock(one.from)} to ${clock(one.to)} (${span(one.to - one.from)}). ${one.why || ""}`);
		if (label)
			canvas.add("text", { class: `on-${one.state}`, x: (canvas.x(one.from) + 6).toFixed(1), y: y + 16 }, label);
	}
	for (const one of reignsOf(canvas.story, node)) {
		canvas.bar("leads", one, y + LANE.height, LANE.strip, `leads term ${one.term}`);
		if (one.from > canvas.story.from)
			canvas.line("election", one.from, 20, canvas.bottom - 6);
	}
}

function drawCut(canvas, { a, b, spans }, names, y) {
	canvas.add("text", { class: "small", x: 0, y: canvas.narrow ? y - 4 : y + 9 }, `${names.get(a)} × ${names.get(b)}`);
	for (const one of spans)
		canvas.bar("cut", one, one.by === a ? y : y + LANE.cut / 2, LANE.cut / 2,
			`${names.get(one.by)} does not hear ${names.get(one.node)}, for ${span(one.to - one.from)}`);
}

/* Returns an element; mark(at) on it draws a line there. */
function drawLanes(story, width) {
	const names = shorten(story.nodes);
	const states = new Map(story.nodes.map((node) => [node, statesOf(story, node)]));
	const cuts = story.witness ? [] : cutsOf(story, states);
	const canvas = new Canvas(story, width, cuts.length);
	canvas.svg.setAttribute("aria-label", tell(story, states, names));
	drawTicks(canvas);
	story.nodes.forEach((node, i) =>
		drawLane(canvas, node, names.get(node), states.get(node), LANE.top + i * canvas.lane + (canvas.narrow ? 18 : 0)));
	cuts.forEach((cut, i) => drawCut(canvas, cut, names, canvas.bottom + i * canvas.row + (canvas.narrow ? 16 : 4)));
	canvas.svg.mark = (at) => {
		canvas.svg.querySelectorAll(".chosen").forEach((line) => line.remove());
		canvas.line("chosen", at, 18, canvas.height);
	};
	return canvas.svg;
}

/* The same for who does not see it: who was not well, and when. */
function tell(story, states, names) {
	const told = story.nodes.map((node) => {
		const spans = states.get(node).filter((one) => !["serving", "degraded"].includes(one.state));
		const some = spans.slice(-3).map((one) =>
			`${STATES[one.state] || one.state} from ${clock(one.from)} for ${span(one.to - one.from)}`);
		return `${names.get(node)}: ${spans.length > 3 ? "at last " : ""}${list(some) || "serving all the time"}`;
	});
	return `${clock(story.from)} to ${clock(story.to)} UTC. ${told.join(". ")}.`;
}

/* Only what the picture has. */
function drawKey(figure) {
	const used = Object.keys(STATES).filter((state) => figure.querySelector(`rect.${state}`));
	const item = (kind, text) => element("li", {}, element("i", { class: kind }), text);
	return element("ul", { class: "key" }, used.map((state) => item(state, STATES[state])),
		figure.querySelector("rect.leads") && item("leads", "leads"),
		figure.querySelector("rect.cut") && item("cut", "do not hear each other"));
}
