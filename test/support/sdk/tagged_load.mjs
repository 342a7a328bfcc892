// tagged_load.mjs URL UPSTREAMS KEY...: official clients call the tool `write` of busy_server.py until
// stdin closes, and never retry. UPSTREAMS is a comma-separated list of names. Prints one JSON line
// per call, with the worker, the call's tag and its error, if any.
//
// For each key and upstream, a client stays connected throughout, alternately of SDK v1 and v2. Each
// makes 150 ms calls in parallel with long ones. One more v2 client connects again for every call.
import { setTimeout as sleep } from "node:timers/promises";
import * as v2 from "@modelcontextprotocol/client";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const SDKS = { v1: { Client, StreamableHTTPClientTransport }, v2 };
const PAUSE_MS = 1500;
const [url, upstreams, ...keys] = process.argv.slice(2);
let stopping = false;
process.stdin.on("end", () => { stopping = true; }).resume();

async function connect(sdk, upstream, key) {
  const client = new SDKS[sdk].Client({ name: sdk, version: "1" }, sdk === "v2" ? { versionNegotiation: { mode: "auto" } } : {});
  await client.connect(new SDKS[sdk].StreamableHTTPClientTransport(new URL(`${url}/${upstream}`),
    { requestInit: { headers: { Authorization: `Bearer ${key}` } } }));
  return client;
}

async function work(worker, call) {
  console.log(JSON.stringify({ worker }));
  for (let i = 0; !stopping; i++) {
    await sleep(2 * PAUSE_MS * Math.random());
    const tag = `${worker}-${i}`;
    const [text, code] = await call(tag).then((result) => [result.content[0].text],
      (error) => [`${error} ${error.cause ?? ""}`, error.data?.status ?? error.code ?? 0]);
    console.log(JSON.stringify({ worker, tag, error: text === tag ? undefined : text, code }));
  }
}

const write = (client, tag, ms) => client.callTool({ name: "write", arguments: { tag, ms } });
const clients = await Promise.all(keys.flatMap((key, user) => upstreams.split(",").map(async (upstream, number) => {
  const sdk = (user + number) % 2 ? "v2" : "v1";
  return [`${user}-${upstream}-${sdk}`, await connect(sdk, upstream, key)];
})));
const workers = clients.flatMap(([name, client]) => [150, 2500].map((ms) => work(`${name}-${ms}`, (tag) => write(client, tag, ms))));
workers.push(work("reconnecting", async (tag) => {
  const client = await connect("v2", "shared", keys[0]);
  return write(client, tag, 150).finally(() => client.close());
}));
console.log(JSON.stringify({ connected: true }));
await Promise.all(workers);
process.stdout.write("", () => process.exit(0));
