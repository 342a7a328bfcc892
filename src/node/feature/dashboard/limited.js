"use strict";
/* The status page of a node that is not serving and sends no events, usually because it cannot verify
 * the viewer without a quorum. It is drawn from /health and /metrics, which need no credential. */

const LIMITED = { pollMs: 1000, afterMs: 1500, timeoutMs: 3000 };

/* Return the body whatever the status is, or "" if there is no response. */
function fetchPublic(path) {
	const options = { cache: "no-store", signal: AbortSignal.timeout(LIMITED.timeoutMs) };
	return fetch(new URL(path, location.origin + location.pathname), options).then((response) => response.text()).catch(() => "");
}

/* Return the erlmcp_member_* gauges as [{ name, up, hears_this_node, last_contact_seconds }]. */
function parsePeers(metrics) {
	const peers = new Map();
	for (const [, gauge, name, value] of metrics.matchAll(/^erlmcp_member_(\w+)\{[^}]*\bnode="([^"]*)"[^}]*\} (\S+)$/gm))
		peers.set(name, { ...peers.get(name), name, [gauge]: Number(value) });
	return [...peers.values()].filter((peer) => "up" in peer); /* some gauges also cover this node */
}

function peerRow(peer) {
	const verdict = (up) => (up ? "✓ yes" : { content: "✕ no", tone: "bad" });
	return [peer.name, verdict(peer.up), peer.up ? verdict(peer.hears_this_node) : "unknown",
		Number.isFinite(peer.last_contact_seconds) ? `${span(peer.last_contact_seconds * 1000)} ago` : "never"];
}

function limitedSummary({ health }) {
	return {
		tone: health.ready || TRANSIENT_REASONS.includes(health.reason) ? "warn" : "bad",
		headline: health.ready ? "Serving again" : troubleHeadline(health, null),
		lines: health.ready ? ["Reload this page if the details do not appear."]
			: [[element("b", {}, "Why: "), ...prose(`${health.message}.`)], [element("b", {}, "What to do: "), ...prose(health.remedy)]],
	};
}

function drawLimited({ health, peers }) {
	const link = (href, text) => element("a", { href }, text);
	fill("identity", element("b", {}, health.node));
	fill("pulse", "limited view");
	fill("limited", peers.length > 0 && [element("h2", {}, "Connectivity"),
		table("As seen by this node", [["Peer"], ["Reachable"], ["Hears this node"], ["Last contact"]], peers.map(peerRow))],
	element("p", { class: "partial" }, "Until this node can verify your access, this page shows only what ", link("health", "/health"),
		" and ", link("metrics", "/metrics"), prose(" report. For more, run `erlmcp-admin explain` on its host, or see the "),
		link("page/runbook.html?RB-008", "runbooks"), "."));
}

function needsLimitedView() {
	return !document.hidden && (!view.health || performance.now() - view.lastEventAt > LIMITED.afterMs);
}

async function updateLimited() {
	const health = await fetchPublic("health").then(JSON.parse).catch(() => null);
	const applies = health && health.reason && (!health.ready || view.limited);
	const peers = applies ? parsePeers(await fetchPublic("metrics")) : [];
	if (!needsLimitedView())
		return;
	/* A viewer who has never been verified may have to sign in. */
	if (applies && health.ready && !view.limited.health.ready && !view.health)
		location.reload();
	view.limited = applies ? { health, peers } : null;
	drawFreshness();
}

async function pollLimited() {
	try {
		if (needsLimitedView())
			await updateLimited();
	} finally {
		setTimeout(pollLimited, LIMITED.pollMs);
	}
}
