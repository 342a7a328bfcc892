"use strict";
/* The status page of a node that is not serving and sends no events, usually because it cannot verify
 * the viewer without a quorum. It is drawn from /health, which needs no credential. */

const LIMITED = { pollMs: 1000, afterMs: 1500, timeoutMs: 3000 };

/* Return the report whatever the status is, or null if no node responds. */
function fetchHealth() {
	const options = { cache: "no-store", signal: AbortSignal.timeout(LIMITED.timeoutMs) };
	return fetch(new URL("health", location.origin + location.pathname), options).then((response) => response.json()).catch(() => null);
}

function peerRow(peer) {
	const verdict = (up) => (up ? "✓ yes" : { content: "✕ no", tone: "bad" });
	return [peer.name, verdict(peer.reachable), peer.reachable ? verdict(peer.hears_this_node) : "unknown",
		peer.last_contact_ms === null ? "never" : `${span(peer.last_contact_ms)} ago`];
}

function limitedSummary({ health }) {
	return {
		tone: health.ready || TRANSIENT_REASONS.includes(health.reason) ? "warn" : "bad",
		headline: health.ready ? "Serving again" : troubleHeadline(health, null),
		lines: health.ready ? ["Reload this page if the details do not appear."]
			: [describeOutage(health), [element("b", {}, "Why: "), ...prose(`${health.message}.`)],
				[element("b", {}, "What to do: "), ...prose(describeRemedy(health))]],
	};
}

function drawLimited({ health, peers }) {
	const link = (href, text) => element("a", { href }, text);
	fill("identity", element("b", {}, health.node));
	fill("pulse", "limited view");
	fill("limited", peers.length > 0 && [element("h2", {}, "Connectivity"),
		table("As seen by this node", [["Peer"], ["Reachable"], ["Hears this node"], ["Last contact"]], peers.map(peerRow))],
	element("p", { class: "partial" }, "Until this node can verify your access, this page shows only what ", link("health", "/health"),
		prose(" reports. For more, run `erlmcp-admin explain` on its host, or see the "),
		link("page/runbook.html?RB-008", "runbooks"), "."));
}

function needsLimitedView() {
	return !document.hidden && (!view.health || performance.now() - view.lastEventAt > LIMITED.afterMs);
}

async function updateLimited() {
	const health = await fetchHealth();
	const applies = health && health.reason && (!health.ready || view.limited);
	if (!needsLimitedView())
		return;
	/* A viewer who has never been verified may have to sign in. */
	if (applies && health.ready && !view.limited.health.ready && !view.health)
		location.reload();
	view.limited = applies ? { health, peers: health.peers ?? [] } : null;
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
