// An official client, as the lab's tests drive it: client.mjs VERSION URL, then a line of JSON for each
// call on standard input, {"name": TOOL, "arguments": {...}}, or for a question of a tool, {"answer": {...}};
// {"cancel": ID} cancels a call, {"list": true} tells the names of all tools. A line for each event on standard output.
// VERSION: v1, v2 or old, the packages of package.json; sse: old, by the transport of 2024-11-05; modern: v2
// without a session, where it can; pinned: v2 with 2026-07-28 only.
// Instead of a URL: a program to be started, and its arguments.
import { createInterface } from "node:readline";

const [version, ...target] = process.argv.slice(2);
const packages = { v1: "@modelcontextprotocol/sdk/client", old: "old-sdk/client", sse: "old-sdk/client" };
const old = version in packages;
const say = (event) => console.log(JSON.stringify({ ...event, at: Date.now() }));

const stops = new Map();
let answer;

function ask(request) {
  say({ question: request.params.message });
  return new Promise((resolve) => { answer = resolve; });
}

async function transport() {
  const [command, ...args] = target;
  if (!command.startsWith("http")) {
    const { StdioClientTransport } = await import(old ? `${packages[version]}/stdio.js` : "@modelcontextprotocol/client/stdio");
    return new StdioClientTransport({ command, args, env: process.env });
  }
  if (version === "sse") return new (await import(`${packages.sse}/sse.js`)).SSEClientTransport(new URL("/sse", command));
  const { StreamableHTTPClientTransport } = await import(old ? `${packages[version]}/streamableHttp.js`
    : "@modelcontextprotocol/client");
  return new StreamableHTTPClientTransport(new URL(command));
}

async function connect() {
  const { Client } = await import(old ? `${packages[version]}/index.js` : "@modelcontextprotocol/client");
  const mode = { modern: "auto", pinned: { pin: "2026-07-28" } }[version];
  const options = mode ? { versionNegotiation: { mode } } : {};
  const made = new Client({ name: `test-${version}`, version: "1" }, { capabilities: { elicitation: {} }, ...options });
  if (old) made.setRequestHandler((await import(packages[version].replace("/client", "/types.js"))).ElicitRequestSchema, ask);
  else made.setRequestHandler("elicitation/create", ask);
  const way = await transport();
  await made.connect(way);
  say({ session: way.sessionId ?? null });
  return made;
}

async function call(client, request) {
  const onprogress = (progress) => say({ call: request.id, progress: progress.progress });
  const stop = new AbortController();
  const options = { onprogress, timeout: 60000, signal: stop.signal };
  stops.set(request.id, stop);
  const asked = { name: request.name, arguments: request.arguments };
  try {
    const result = await (old ? client.callTool(asked, undefined, options)
      : client.callTool(asked, options));
    say({ call: request.id, result });
  } catch (error) {
    say({ call: request.id, error: String(error) });
  }
}

const client = await connect();
const calls = [];
for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  if (request.answer) answer(request.answer);
  else if (request.list) say({ tools: (await client.listTools()).tools.map((tool) => tool.name) });
  else if (request.cancel) stops.get(request.cancel).abort("not wanted");
  else calls.push(call(client, request));
}
await Promise.all(calls);
await client.close();
process.exit(0);
