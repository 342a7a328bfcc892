// Official MCP clients for the Kubernetes tests. Runs in a pod and prints one JSON event per line.
//
//   clients.mjs load URL...            for each URL, v1 and v2 clients make quick and 8-second
//                                      mutating calls until stdin closes
//   clients.mjs sessions URL N         N v1 clients open a session each and make one call
//   clients.mjs single URL [KEY]       a v1 and a v2 client make one call each, with this credential
//   clients.mjs connect PORTS HOST...  prints those of the ports (a JSON array) that each host accepts
//
// Clients use their upstream's endpoint, URL/NAME. If COMBINED is set, v1 clients use URL itself.
// If KEY is set, the clients of `load` send it as their credential.
// The upstream reports each execution to this process, so the record survives the loss of a pod.
import { once } from "node:events";
import { createServer } from "node:http";
import { createConnection } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const LONG_SECONDS = 8;
const PAUSE_MS = 300;
const SESSIONS_AT_ONCE = 20;

const emit = (event) => console.log(JSON.stringify(event));

const ledger = createServer((request, response) => {
  const [, id, pod] = request.url.split("/");
  emit({ event: "executed", id, pod });
  response.end();
}).listen(0);
await once(ledger, "listening");
const host = process.env.POD_IP.includes(":") ? `[${process.env.POD_IP}]` : process.env.POD_IP;

// Version 1 uses a session. Version 2 is pinned to the sessionless protocol.
// Each has its own upstream, named v1 or v2, because only a shared one can serve version 2.
async function connect(url, version, credential) {
  const info = { name: "kubernetes-test", version: "1" };
  const sdk = version === 2 ? await import("@modelcontextprotocol/client") : {
    ...await import("@modelcontextprotocol/sdk/client/index.js"),
    ...await import("@modelcontextprotocol/sdk/client/streamableHttp.js") };
  const client = new sdk.Client(info, version === 2 ? { versionNegotiation: { mode: { pin: "2026-07-28" } } } : {});
  const combined = version === 1 && process.env.COMBINED;
  const options = credential ? { requestInit: { headers: { Authorization: `Bearer ${credential}` } } } : {};
  await client.connect(new sdk.StreamableHTTPClientTransport(new URL(combined ? url : `${url}/v${version}`), options));
  client.toolName = combined ? "v1_write" : "write";
  return client;
}

// Make one call, with the SDK's default timeout of 60 seconds and without retrying.
async function call(client, id, seconds) {
  const outcome = { event: "ended", id };
  const since = Date.now();
  emit({ event: "started", id });
  try {
    const result = await client.callTool({ name: client.toolName, arguments: { seconds, ledger: `http://${host}:${ledger.address().port}/${id}` } });
    if (result.isError || result.content[0].text !== "done") outcome.error = result.content[0].text;
  } catch (error) {
    outcome.error = `${error} ${error.cause ?? ""}`;
    outcome.code = error.data?.status ?? error.code ?? 0;
  }
  emit({ ...outcome, ms: Date.now() - since });
}

async function load(...urls) {
  let stopping = false;
  process.stdin.on("end", () => { stopping = true; }).resume();
  const workers = urls.flatMap((url) => [1, 2].flatMap((version) => [0, 0, LONG_SECONDS, LONG_SECONDS, LONG_SECONDS]
    .map((seconds, number) => ({ url, version, seconds, number }))));
  emit({ event: "workers", count: workers.length });
  await Promise.all(workers.map(async ({ url, version, seconds, number }) => {
    const client = await connect(url, version, process.env.KEY);
    await sleep(number * 700); // stagger the long calls
    for (let i = 0; !stopping; i++) {
      const worker = `${new URL(url).hostname}_v${version}_${seconds ? "long" : "quick"}_${number}`;
      await call(client, `${worker}:${i}`, seconds);
      await sleep(PAUSE_MS);
    }
    await client.transport?.terminateSession?.();
  }));
}

// The sessions are left open, as most clients leave them.
async function sessions(url, count) {
  let next = 0;
  await Promise.all(Array.from({ length: SESSIONS_AT_ONCE }, async () => {
    while (next < Number(count)) {
      const id = `session_v1_quick_${next++}:0`;
      await call(await connect(url, 1), id, 0);
    }
  }));
}

async function single(url, credential) {
  for (const version of [1, 2]) {
    await connect(url, version, credential).then(
      (client) => call(client, `single_v${version}_quick_0:0`, 0),
      (error) => emit({ event: "rejected", status: error.data?.status ?? error.code, error: `${error} ${error.cause ?? ""}` }));
  }
}

async function connectable(ports, ...addresses) {
  const accepts = (address, port) => once(createConnection(port, address), "connect").then(() => [port], () => []);
  const scan = async (address) => (await Promise.all(JSON.parse(ports).map((port) => accepts(address, port)))).flat();
  emit(await Promise.all(addresses.map(scan)));
}

const [command, ...parameters] = process.argv.slice(2);
await { load, sessions, single, connect: connectable }[command](...parameters);
process.stdout.write("", () => process.exit(0));
