// Makes concurrent calls with the official client, which gives up on each after its default timeout, and prints
// their error codes. Usage: give_up.mjs URL API_KEY TOOL ARGUMENTS_JSON CALLS.
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const [url, key, name, json, calls] = process.argv.slice(2);
const posts = [];

// The client does not wait for its cancellations to be delivered, and closing it would abort them.
function trackedFetch(target, options) {
  const response = fetch(target, options);
  if (options.body?.includes("notifications/cancelled")) posts.push(response);
  return response;
}

const client = new Client({ name: "give-up", version: "1" });
const requestInit = { headers: { Authorization: `Bearer ${key}` } };
await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit, fetch: trackedFetch }));
const call = () => client.callTool({ name, arguments: JSON.parse(json) }).then(() => "result", (error) => error.code);
console.log((await Promise.all(Array.from({ length: Number(calls) }, call))).join(" "));
await new Promise(setImmediate);
await Promise.all(posts);
await client.close();
