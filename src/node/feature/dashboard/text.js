"use strict";
/* Shared DOM and formatting helpers. Untrusted strings are only inserted as text, never as HTML. */

/* element("a", {href: "..."}, "text", child, ...): null and false are left out. */
function element(name, attributes, ...children) {
	const created = document.createElement(name);
	for (const [key, value] of Object.entries(attributes || {})) {
		if (value !== null && value !== false && value !== undefined)
			created.setAttribute(key, value === true ? "" : value);
	}
	created.append(...children.flat(3).filter((child) => child !== null && child !== false && child !== undefined));
	return created;
}

/* Update `old` to match `created` in place, preserving scroll position, selection and open details. */
function morph(old, created) {
	for (const { name } of [...old.attributes]) {
		if (!created.hasAttribute(name) && name !== "open")
			old.removeAttribute(name);
	}
	for (const { name, value } of created.attributes) {
		if (old.getAttribute(name) !== value)
			old.setAttribute(name, value);
	}
	while (old.childNodes.length > created.childNodes.length)
		old.lastChild.remove();
	[...created.childNodes].forEach((child, i) => {
		const existing = old.childNodes[i];
		if (!existing)
			old.append(child);
		else if (existing.nodeName !== child.nodeName)
			existing.replaceWith(child);
		else if (child.nodeType !== Node.ELEMENT_NODE)
			existing.data === child.data || (existing.data = child.data);
		else
			morph(existing, child);
	});
}

/* Join numbers to their units with a no-break space. */
function bindUnits(text) {
	return text.replace(/(\d) (ms|s|min|h|d|[kKMG]?i?B)\b/g, "$1\u00a0$2");
}

/* Replace the characters with which untrusted text could hide or reorder what surrounds it. */
function printable(text) {
	return String(text).replace(/\s+/g, " ").replace(/[\p{Cc}\p{Cf}]/gu, "\ufffd");
}

/* Turn the numbers of runbooks into links. */
function linkRunbooks(text) {
	return text.split(/\b(RB-0\d\d)\b/).map((part, i) => (i % 2 ? element("a", { href: `page/runbook.html?${part}` }, part) : part));
}

/* Render text between backticks as code, and link to the runbooks that it names. Not for alarms, events and
 * errors, which can quote an upstream. */
function prose(text) {
	return text.split("`").flatMap((part, i) => (i % 2 ? element("code", {}, part) : linkRunbooks(bindUnits(part))));
}

/* "340 ms", "12 s", "5 min", "3.5 h", "4 d" */
function span(ms) {
	const units = [[1000, 1, "ms"], [60e3, 1e3, "s"], [3600e3, 60e3, "min"], [172800e3, 3600e3, "h"], [Infinity, 86400e3, "d"]];
	const [, size, unit] = units.find(([below]) => ms < below);
	const count = ms / size;
	return `${count < 10 && (unit === "s" || unit === "h") ? Math.floor(count * 10) / 10 : Math.floor(count)}\u00a0${unit}`;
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

/* Replace full node names in a message with their short forms. */
function shortenNamesIn(text, names) {
	let short = text;
	for (const [full, name] of names)
		short = short.replaceAll(full, name);
	return short;
}

/* Map node names to unambiguous short forms: erlmcp@node1.example.org -> node1. */
function shorten(names) {
	const hosts = names.map((name) => name.slice(name.indexOf("@") + 1));
	const bare = hosts.map((host) => (/^[0-9.:]+$/.test(host) ? host : host.split(".")[0]));
	const differ = (words) => new Set(words).size === names.length;
	const chosen = differ(bare) ? bare : differ(hosts) ? hosts : names;
	return new Map(names.map((name, i) => [name, chosen[i]]));
}

/* Describe a flight recorder event. */
function describeEvent(event, names) {
	const peer = names.get(event.peer) || event.peer || "";
	const why = event.why ? `: ${bindUnits(printable(shortenNamesIn(event.why, names)))}` : "";
	const formatters = {
		state: () => `${event.from} → ${event.to}${why}`,
		member: () => (event.up ? `${peer} is reachable` : `${peer} is unreachable${why}`),
		leader: () => (!peer ? `no known leader in term ${event.term}`
			: event.peer === event.node ? `leader in term ${event.term}` : `follows ${peer} in term ${event.term}`),
		leader_dead: () => `leader ${peer} has exited`,
		vote: () => `votes for ${event.peer === event.node ? "itself" : peer} in term ${event.term}`,
		seen: () => `sees ${peer} ${event.to}`,
		start: () => `starts: version ${event.version}, boot ${event.boot}`,
		stop: () => `stops with exit code ${event.exit_code}${why}`,
		paused: () => `${event.busy ? "was busy" : "was paused"} for ${span(event.span_us / 1000)}`,
		alarm: () => (event.up ? `alarm${why}` : `alarm cleared${why}`),
		countdown: () => `minority shutdown countdown ${event.up ? "begins" : "ends"}${why}`,
		shutdown: () => (event.force === 0 ? "would shut down now, if FORCE_SHUTDOWN were true" : "shuts down") + why,
	};
	return (formatters[event.event] || (() => event.event + why))();
}

/* Return whether an event is important enough to show by default. */
function isImportant(event) {
	return event.event === "leader" ? event.peer === event.node
		: event.event === "state" ? event.to === "fenced" || event.from === "fenced"
		: ["alarm", "writes", "start", "stop", "fatal", "shutdown", "change", "bootstrapped", "set_aside"].includes(event.event)
			|| (event.event === "member" && !event.up) || (event.event === "paused" && event.span_us >= 1e6);
}
