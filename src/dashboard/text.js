"use strict";
/* What all pages need: elements, and times and names as a person reads them. Text of others only ever becomes text. */

/* element("a", {href: "..."}, "text", child, ...): null and false are left out. */
function element(name, attributes, ...children) {
	const made = document.createElement(name);
	for (const [key, value] of Object.entries(attributes || {})) {
		if (value !== null && value !== false && value !== undefined)
			made.setAttribute(key, value === true ? "" : value);
	}
	made.append(...children.flat(3).filter((child) => child !== null && child !== false && child !== undefined));
	return made;
}

/* Make `old` like `made` and touch nothing that is so already: a reader's place, a selection and an opened detail stay. */
function morph(old, made) {
	for (const { name } of [...old.attributes]) {
		if (!made.hasAttribute(name) && name !== "open")
			old.removeAttribute(name);
	}
	for (const { name, value } of made.attributes) {
		if (old.getAttribute(name) !== value)
			old.setAttribute(name, value);
	}
	while (old.childNodes.length > made.childNodes.length)
		old.lastChild.remove();
	[...made.childNodes].forEach((child, i) => {
		const there = old.childNodes[i];
		if (!there)
			old.append(child);
		else if (there.nodeName !== child.nodeName)
			there.replaceWith(child);
		else if (child.nodeType !== Node.ELEMENT_NODE)
			there.data === child.data || (there.data = child.data);
		else
			morph(there, child);
	});
}

/* Commands stand between backticks in the node's sentences. */
function prose(text) {
	return text.split("`").map((part, i) => (i % 2 ? element("code", {}, part) : part));
}

/* "340 ms", "12 s", "5 min", "3.5 h", "4 d" */
function span(ms) {
	const units = [[1000, 1, "ms"], [60e3, 1e3, "s"], [3600e3, 60e3, "min"], [172800e3, 3600e3, "h"], [Infinity, 86400e3, "d"]];
	const [, size, unit] = units.find(([below]) => ms < below);
	const count = ms / size;
	return `${count < 10 && (unit === "s" || unit === "h") ? Math.floor(count * 10) / 10 : Math.floor(count)} ${unit}`;
}

/* "12:03:22", or with milliseconds; UTC, as in the logs. */
function clock(ms, digits = 8) {
	return new Date(ms).toISOString().slice(11, 11 + digits);
}

function day(ms) {
	return new Date(ms).toISOString().slice(0, 10);
}

function plural(n, one, many = one + "s") {
	return `${n.toLocaleString("en")} ${n === 1 ? one : many}`;
}

/* "a", "a and b", "a, b and c" */
function list(words) {
	return words.length < 2 ? words.join("") : `${words.slice(0, -1).join(", ")} and ${words[words.length - 1]}`;
}

/* Sentences of the node name nodes in full: shorter, where that is clear. */
function brief(text, names) {
	let short = text;
	for (const [full, name] of names)
		short = short.replaceAll(full, name);
	return short;
}

/* Node names without what all of them have in common, as far as they stay different: erlmcp@node1.example.org -> node1. */
function shorten(names) {
	const hosts = names.map((name) => name.slice(name.indexOf("@") + 1));
	const bare = hosts.map((host) => (/^[0-9.:]+$/.test(host) ? host : host.split(".")[0]));
	const differ = (words) => new Set(words).size === names.length;
	const chosen = differ(bare) ? bare : differ(hosts) ? hosts : names;
	return new Map(names.map((name, i) => [name, chosen[i]]));
}

/* One line of a flight recorder in words. */
function words(event, names) {
	const peer = names.get(event.peer) || event.peer || "";
	const why = event.why ? `: ${brief(event.why, names)}` : "";
	const tells = {
		state: () => `${event.from} → ${event.to}${why}`,
		member: () => (event.up ? `hears ${peer} again` : `has lost ${peer}${why}`),
		leader: () => (!peer ? `knows no leader in term ${event.term}`
			: event.peer === event.node ? `leads term ${event.term}` : `follows ${peer} in term ${event.term}`),
		leader_dead: () => `knows that the process of ${peer}, its leader, is dead`,
		vote: () => `votes for ${event.peer === event.node ? "itself" : peer} in term ${event.term}`,
		seen: () => `sees ${peer} ${event.to}`,
		start: () => `starts: version ${event.version}, start number ${event.boot}`,
		stop: () => `stops with exit code ${event.exit_code}${why}`,
		paused: () => `${event.busy ? "was busy" : "was paused"} for ${span(event.span_us / 1000)}`,
		alarm: () => (event.up ? `alarm${why}` : `alarm over${why}`),
		countdown: () => `countdown of a minority ${event.up ? "begins" : "ends"}${why}`,
		shutdown: () => (event.force === 0 ? "would shut down now, if FORCE_SHUTDOWN were true" : "shuts down") + why,
	};
	return (tells[event.event] || (() => event.event + why))();
}

/* What a person wants to hear of first. */
function isLoud(event) {
	return event.event === "leader" ? event.peer === event.node
		: event.event === "state" ? event.to === "fenced" || event.from === "fenced"
		: ["alarm", "writes", "start", "stop", "fatal", "shutdown", "change", "founded", "set_aside"].includes(event.event)
			|| (event.event === "member" && !event.up) || (event.event === "paused" && event.span_us >= 1e6);
}
