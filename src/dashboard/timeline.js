"use strict";
/* The page of `erlmcp-admin timeline --html`: the story that stands in it, as a summary, a picture and a list. */

const SUMMARY_MAX = 12;

/* --- What the page has -------------------------------------------------------------------- */

function read() {
	const told = JSON.parse(document.getElementById("data").textContent);
	const events = told.events.map((e) =>
		({ ...e.record, at: e.wall_ms, node: e.node, error: e.error_us, late: e.contradicts_clocks }));
	const shown = events.filter((e) => e.event !== "seen" && e.at >= told.since_ms);
	const first = shown.length ? shown[0].at : told.since_ms;
	const last = shown.length ? shown[shown.length - 1].at : first;
	const edge = (last - first) / 50 + 1;
	return {
		from: first - edge,
		to: last + edge,
		events,
		shown,
		reference: told.clock_of,
		nodes: told.nodes.map((n) => n.name).sort(),
		silent: told.nodes.filter((n) => n.source !== "live").map((n) => n.name),
		unanswered: told.nodes.filter((n) => n.source === "silent").map((n) => n.name),
		summary: told.summary,
		alarms: told.alarms,
	};
}

/* --- The summary -------------------------------------------------------------------------- */

function drawSummary(story, names) {
	const digits = story.to - story.from < 600e3 ? 8 : 5;
	const end = day(story.to) === day(story.from) ? "" : `${day(story.to)}, `;
	const lines = story.summary;
	const mute = story.unanswered.map((node) => names.get(node));
	const item = ({ from_ms, text }) => element("li", {}, element("small", {}, `${clock(from_ms, 12)} `), brief(text, names));
	document.title = `Timeline of ${list([...names.values()])}, ${day(story.from)} ${clock(story.from, 5)} UTC`;
	document.getElementById("made").textContent = `UTC, on the clock of ${story.reference}`;
	document.getElementById("summary").replaceChildren(
		element("h1", {}, `${day(story.from)}, ${clock(story.from, digits)} to ${end}${clock(story.to, digits)} UTC`),
		element("p", { class: "warn" }, mute.length ? `${list(mute)} did not answer: here is what the others saw.` : ""),
		lines.length ? element("ul", {}, lines.slice(0, SUMMARY_MAX).map(item)) : element("p", {}, "No node was missed."),
		element("p", {}, lines.length > SUMMARY_MAX ? `and ${lines.length - SUMMARY_MAX} more, below.` : ""),
		story.alarms.length ? element("ul", {}, story.alarms.map(item)) : "");
}

/* --- Picture and list --------------------------------------------------------------------- */

function drawPicture(story) {
	const card = document.getElementById("picture");
	const picture = drawLanes(story, Math.max(300, card.clientWidth - 34));
	card.replaceChildren(picture, drawKey(picture));
	return picture;
}

function eventRow(e, names, mark) {
	const loud = isLoud(e);
	const time = element("button", { type: "button", title: "show it in the picture" }, clock(e.at, 12));
	const row = element("tr", { class: loud ? null : "quiet", "data-node": e.node, "data-loud": String(loud) },
		element("td", {}, time),
		element("td", { class: "number" }, element("small", {}, e.error === null ? "?" : (e.error / 1000).toFixed(1))),
		element("td", {}, names.get(e.node)),
		element("td", { class: e.to === "fenced" || (e.event === "alarm" && e.up) ? "bad" : null }, words(e, names),
			e.late && " (the clocks say that this came before its cause)"));
	time.addEventListener("click", () => {
		document.querySelectorAll("tr.chosen").forEach((other) => other.classList.remove("chosen"));
		row.classList.add("chosen");
		mark(e.at);
	});
	return row;
}

function drawStory(story, names, mark) {
	const all = element("input", { type: "checkbox" });
	const who = element("select", {}, element("option", { value: "" }, "all nodes"),
		story.nodes.map((node) => element("option", { value: node }, names.get(node))));
	const count = element("span", { class: "muted", role: "status" });
	const rows = story.shown.map((e) => eventRow(e, names, mark));
	const heads = ["Time", "± ms", "Node", "What"].map((head) => element("th", { scope: "col" }, head));
	const choose = () => {
		for (const row of rows)
			row.hidden = (!all.checked && row.dataset.loud !== "true") || (who.value !== "" && row.dataset.node !== who.value);
		count.textContent = `${rows.filter((row) => !row.hidden).length} of ${plural(rows.length, "event")}`;
	};
	all.addEventListener("change", choose);
	who.addEventListener("change", choose);
	document.getElementById("story").replaceChildren(element("h2", {}, "What happened"),
		element("div", { class: "choices" }, element("label", {}, all, " everything"), element("label", {}, "at ", who), count),
		element("div", { class: "scrolls", tabindex: "0", role: "region", "aria-label": "Table of events" },
			element("table", { class: "story" }, element("thead", {}, element("tr", {}, heads)), element("tbody", {}, rows))));
	choose();
}

document.addEventListener("DOMContentLoaded", () => {
	const story = read();
	const names = shorten(story.nodes);
	let picture = drawPicture(story);
	drawSummary(story, names);
	drawStory(story, names, (at) => {
		picture.mark(at);
		picture.scrollIntoView({ block: "nearest" });
	});
	window.addEventListener("resize", () => (picture = drawPicture(story)));
});
