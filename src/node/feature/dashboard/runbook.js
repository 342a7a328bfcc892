"use strict";
/* Viewer for the runbooks embedded in the node. Supports only the Markdown that they use. */

const RUNBOOKS = {
	"RB-001": "INCIDENT_RESPONSE.md",
	"RB-002": "DEPLOYMENT_RUNBOOK.md",
	"RB-004": "RB-004-network-partition-basic.md",
	"RB-007": "RB-007-full-cluster-outage.md",
	"RB-008": "RB-008-minority-partition-handling.md",
	"RB-009": "RB-009-store-failover.md",
	"RB-010": "RB-010-network-partition-recovery.md",
	"RB-011": "RB-011-failing-upstream.md",
};

/* Link to another runbook or an anchor. Links to files that are not embedded become plain text. */
function link(text, target) {
	const [file, anchor] = target.split("#");
	const runbook = Object.keys(RUNBOOKS).find((one) => RUNBOOKS[one] === file);
	const href = file === "" ? `#${anchor}` : runbook && `?${runbook}${anchor ? `#${anchor}` : ""}`;
	return href ? element("a", { href }, ...inline(text)) : element("span", { title: `doc/runbooks/${target}` }, ...inline(text));
}

function inline(text) {
	const parts = text.split(/(`[^`]+`|\*\*[^*]+\*\*|\[[^\]]+\]\([^)]+\))/);
	return parts.map((part, i) => {
		if (i % 2 === 0)
			return part.replaceAll("\\|", "|");
		if (part[0] === "`")
			return element("code", {}, part.slice(1, -1).replaceAll("\\|", "|"));
		if (part[0] === "*")
			return element("b", {}, ...inline(part.slice(2, -2)));
		const [, words, target] = part.match(/^\[(.+)\]\((.+)\)$/);
		return link(words, target);
	});
}

/* Derive a GitHub-style anchor from a heading. */
function anchorOf(heading) {
	return heading.toLowerCase().replace(/[^\w\- ]/g, "").replaceAll(" ", "-");
}

const cells = (row) => row.trim().replace(/^\||\|$/g, "").split(/(?<!\\)\|/).map((cell) => inline(cell.trim()));

let tables = 0;

/* Block parsers: a pattern for the first line, and a function that consumes the block and returns an
 * element. */
const BLOCKS = [
	[/^```/, (lines) => {
		const end = lines.indexOf("```", 1);
		return element("pre", { tabindex: "0" }, lines.splice(0, end + 1).slice(1, -1).join("\n"));
	}],
	[/^#+ /, (lines) => {
		const [, marks, text] = lines.shift().match(/^(#+) (.*)$/);
		return element(`h${Math.min(3, marks.length)}`, { id: anchorOf(text), "data-text": text }, ...inline(text));
	}],
	[/^ {4}/, (lines) => element("pre", { tabindex: "0" }, takeLines(lines, /^( {4}|$)/).join("\n").replace(/^ {4}/gm, "").trimEnd())],
	[/^\|/, (lines) => {
		const [head, , ...rows] = takeLines(lines, /^\|/);
		const label = `table ${(tables += 1)}`;
		return element("div", { class: "scrolls", tabindex: "0", role: "region", "aria-label": label }, element("table", {},
			element("thead", {}, element("tr", {}, cells(head).map((cell) => element("th", { scope: "col" }, ...cell)))),
			element("tbody", {}, rows.map((row) => element("tr", {}, cells(row).map((cell) => element("td", {}, ...cell)))))));
	}],
	[/^([*-]|\d+\.) /, (lines) => {
		const kind = /^\d/.test(lines[0]) ? "ol" : "ul";
		const items = takeLines(lines, /^([*-]|\d+\.|  ) ?/).join("\n").split(/\n(?=[*-] |\d+\. )/);
		return element(kind, {}, items.map((item) => element("li", {}, ...inline(item.replace(/^([*-]|\d+\.) /, "").replace(/\s+/g, " ")))));
	}],
	[/./, (lines) => element("p", {}, ...inline(takeLines(lines, /^(?!```|#|\||[*-] |\d+\. |$)/).join(" ")))],
];

function takeLines(lines, pattern) {
	const end = lines.findIndex((line, i) => i > 0 && !pattern.test(line));
	return lines.splice(0, end < 0 ? lines.length : end);
}

function render(text) {
	const lines = text.replace(/<!--.*?-->/gs, "").split("\n");
	const created = [];
	while (lines.length) {
		const block = BLOCKS.find(([begins]) => begins.test(lines[0]));
		if (block)
			created.push(block[1](lines));
		else
			lines.shift();
	}
	return created;
}

/* Scroll to a URL fragment, which is either an anchor or the start of a heading. */
function goTo(fragment) {
	const wanted = decodeURIComponent(fragment.slice(1));
	const named = [...document.querySelectorAll("[data-text]")].find((one) => one.dataset.text.startsWith(wanted));
	const heading = document.getElementById(wanted) || (wanted && named);
	if (heading)
		heading.scrollIntoView();
}

async function open() {
	const runbook = RUNBOOKS[location.search.slice(1)] ? location.search.slice(1) : "RB-001";
	const link = (one) => element("a", { href: `?${one}`, "aria-current": one === runbook && "page" }, one);
	document.getElementById("others").append(...Object.keys(RUNBOOKS).flatMap((one) => [link(one), " "]));
	const response = await fetch(RUNBOOKS[runbook]);
	document.getElementById("text").replaceChildren(...render(await response.text()));
	document.title = document.querySelector("h1").textContent;
	goTo(location.hash);
}

open();
