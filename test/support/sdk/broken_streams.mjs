// Breaks the streams of the official client, and prints the delay that it chooses each time.
// Usage: broken_streams.mjs GATE_FILE URL URL URL. Its streams go to different nodes.
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const [gate, idleUrl, callUrl, otherUrl] = process.argv.slice(2);
const OTHER_CLIENTS = 144;
const delays = [];
const open = {}; // for "idle" and "call": a function that breaks the stream, once it has had data

async function until(condition) {
  const late = new Error(`timed out waiting for ${condition}`); // has the caller's stack
  for (const end = Date.now() + 60000; !condition(); await sleep(10)) {
    if (Date.now() > end) throw Object.assign(late, { delays });
  }
}

function kindOf({ method, headers, body }) {
  if (method !== "GET") return body?.includes(gate) ? "call" : "other";
  const event = headers.get("last-event-id");
  return !event || event.startsWith("00000000") ? "idle" : "call";
}

async function breakableFetch(_, request) {
  const kind = kindOf(request);
  const response = await fetch({ idle: idleUrl, call: callUrl, other: otherUrl }[kind], request);
  if (kind === "other") return response;
  const relay = new TransformStream({
    transform(chunk, controller) {
      controller.enqueue(chunk);
      // The client parses the chunk first.
      setImmediate(() => (open[kind] = () => controller.error(new Error("connection reset"))));
    },
  });
  return new Response(response.body.pipeThrough(relay), response);
}

async function breakStream(kind) {
  await until(() => open[kind]);
  const count = delays.length;
  open[kind]();
  await until(() => delays.length > count);
  delete open[kind];
  await until(() => open[kind]);
  return delays[count];
}

async function connect(transport) {
  const client = new Client({ name: "broken-streams", version: "1" });
  client.onerror = (error) => console.error(error.message, error.cause ?? "");
  await client.connect(transport);
  await until(() => transport._serverRetryMs);
  return client;
}

// In turn, because a node with 1,024 open files has no room for a second connection of each.
for (let i = 0; i < OTHER_CLIENTS; i++) await connect(new StreamableHTTPClientTransport(new URL(idleUrl)));
const transport = new StreamableHTTPClientTransport(new URL(idleUrl), { fetch: breakableFetch });
const chooseDelay = transport._getNextReconnectionDelay.bind(transport);
transport._getNextReconnectionDelay = (attempt) => {
  delays.push(chooseDelay(attempt));
  return delays.at(-1);
};
const client = await connect(transport);
const seen = { idle: await breakStream("idle") };

const call = client.callTool({ name: "write", arguments: { line: "once", steps: 1, gate } }, undefined, { timeout: 120000 });
await until(() => open.call);
await client.callTool({ name: "write", arguments: { line: "beside", steps: 1 } });
seen.call_beside_ended_call = await breakStream("call");
await breakStream("idle");
seen.call_after_idle_stream_reopened = await breakStream("call");
writeFileSync(gate, "");
seen.result = (await call).content[0].text.trim();

await until(() => transport._serverRetryMs > 1000);
seen.idle_after_calls = await breakStream("idle");
console.log(JSON.stringify(seen));
process.exit(0);
