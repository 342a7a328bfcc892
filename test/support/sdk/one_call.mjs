// Calls a tool with the official client, and prints its text. Usage: one_call.mjs URL API_KEY TOOL.
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const [url, key, name] = process.argv.slice(2);
const client = new Client({ name: "one-call", version: "1" });
await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${key}` } } }));
console.log((await client.callTool({ name, arguments: {} })).content[0].text);
await client.close();
