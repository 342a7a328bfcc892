// Steady traffic: steady.mjs URL. Official SDK clients start a call of drain_server.py every 50 ms until
// stdin closes, whether or not earlier calls have ended. Prints a JSON line for each call when it ends,
// with its duration from the time at which it was due.
import { Client as Client2, StreamableHTTPClientTransport as Transport2 } from "@modelcontextprotocol/client";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { sessionless } from "./sessionless.mjs";

const INTERVAL_MS = 50;
// The number of durations shares no factor with the number of nodes, clients or tools.
const DURATIONS_MS = [0, 0, 150, 150, 1000];
const options = { timeout: 75000 };
const url = new URL(process.argv[2]);
const info = { name: "steady", version: "1" };
// A proxy connects to a node for a client's first request, and reuses connections for later ones.
// Faults must meet both.
const transport = { fetch(target, init) {
  const headers = new Headers(init.headers);
  if (Math.random() < 0.7) headers.set("Connection", "close");
  return fetch(target, { ...init, headers });
} };
const withSession = new Client(info);
const withoutSession = new Client2(info, { versionNegotiation: { mode: "auto" } });
await withSession.connect(new StreamableHTTPClientTransport(url, transport));
await withoutSession.connect(new Transport2(url, transport), sessionless);

async function call(number, since) {
  const session = number % 2 === 0;
  const params = { name: number % 4 < 2 ? "read" : "write",
    arguments: { line: `${process.pid}-${number}`, steps: DURATIONS_MS[number % DURATIONS_MS.length] / 250 } };
  const [text, code] = await (session ? withSession.callTool(params, undefined, options) : withoutSession.callTool(params, options))
    .then((result) => [result.content[0].text], (error) => [`${error} ${error.cause ?? ""}`, error.data?.status ?? error.code ?? 0]);
  console.log(JSON.stringify({ tool: params.name, ...params.arguments, session, since, ms: Date.now() - since, text,
    error: text === "done" ? undefined : text, code }));
}

const calls = [];
let timer;
// Unlike setInterval, this neither drifts nor skips calls when the process is delayed.
function schedule(due) {
  timer = setTimeout(() => {
    calls.push(call(calls.length, due));
    schedule(due + INTERVAL_MS);
  }, Math.max(0, due - Date.now()));
}
schedule(Date.now());
await new Promise((resolve) => process.stdin.on("end", resolve).resume());
clearTimeout(timer);
await Promise.all(calls);
process.exit(0);
