// Official SDK client driven by the lab tests. Usage: client.mjs VERSION {URL [KEY] | COMMAND [ARGUMENT...]}
// Reads JSON lines from stdin: {"name": TOOL, "arguments": {...}} calls a tool, {"answer": {...}} responds to an
// elicitation, {"cancel": ID} cancels a call, and {"list": true} lists the tools. Prints one JSON line per event.
// VERSION: v1, v2 or old select an SDK from package.json; sse is old with the 2024-11-05 transport;
// negotiating is v2 with negotiation; pinned is v2 restricted to 2026-07-28; sessionless also skips discovery.
// With COMMAND, the client starts it and uses the stdio transport.
import { createInterface } from "node:readline";
import { sessionless } from "./sessionless.mjs";

const [version, ...target] = process.argv.slice(2);
const packages = { v1: "@modelcontextprotocol/sdk/client", old: "old-sdk/client", sse: "old-sdk/client" };
const old = version in packages;
const emit = (event) => console.log(JSON.stringify({ ...event, at: Date.now() }));

const stops = new Map();
let answer;

function onElicitation(request) {
  emit({ question: request.params.message });
  return new Promise((resolve) => { answer = resolve; });
}

async function transport() {
  const [command, ...args] = target;
  if (!command.startsWith("http")) {
    const { StdioClientTransport } = await import(old ? `${packages[version]}/stdio.js` : "@modelcontextprotocol/client/stdio");
    return new StdioClientTransport({ command, args, env: process.env });
  }
  if (version === "sse") return new (await import(`${packages.sse}/sse.js`)).SSEClientTransport(new URL("sse", command));
  const { StreamableHTTPClientTransport } = await import(old ? `${packages[version]}/streamableHttp.js`
    : "@modelcontextprotocol/client");
  const headers = args.length > 0 ? { Authorization: `Bearer ${args[0]}` } : undefined;
  return new StreamableHTTPClientTransport(new URL(command), headers && { requestInit: { headers } });
}

async function connect() {
  const { Client } = await import(old ? `${packages[version]}/index.js` : "@modelcontextprotocol/client");
  const mode = { negotiating: "auto", pinned: { pin: "2026-07-28" } }[version];
  const options = mode ? { versionNegotiation: { mode } } : {};
  const client = new Client({ name: `test-${version}`, version: "1" }, { capabilities: { elicitation: {} }, ...options });
  if (old) client.setRequestHandler((await import(packages[version].replace("/client", "/types.js"))).ElicitRequestSchema, onElicitation);
  else client.setRequestHandler("elicitation/create", onElicitation);
  const channel = await transport();
  await client.connect(channel, version === "sessionless" ? sessionless : undefined);
  emit({ session: channel.sessionId ?? null });
  return client;
}

async function call(client, request) {
  const onprogress = (progress) => emit({ call: request.id, progress: progress.progress });
  const stop = new AbortController();
  const options = { onprogress, timeout: 60000, signal: stop.signal };
  stops.set(request.id, stop);
  const params = { name: request.name, arguments: request.arguments };
  try {
    const result = await (old ? client.callTool(params, undefined, options)
      : client.callTool(params, options));
    emit({ call: request.id, result });
  } catch (error) {
    emit({ call: request.id, error: String(error) });
  }
}

const client = await connect();
const calls = [];
for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  if (request.answer) answer(request.answer);
  else if (request.list) emit({ tools: (await client.listTools()).tools.map((tool) => tool.name) });
  else if (request.cancel) stops.get(request.cancel).abort("not wanted");
  else calls.push(call(client, request));
}
await Promise.all(calls);
await client.close();
process.exit(0);
