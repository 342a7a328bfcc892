// An agent on the official SDK, which negotiates the protocol version: node agent.mjs MODEL_URL URL HEADERS_JSON
// It posts the tools and all results so far to the scripted model, which responds with tool calls.
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";

// The SDK notices a broken stream only through this timeout. Its default of 60 s would double the test's duration.
const TIMEOUT_MS = 30000;

const [model, url, headers] = process.argv.slice(2);
const client = new Client({ name: "test-agent", version: "1" }, { versionNegotiation: { mode: "auto" } });
await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: JSON.parse(headers) } }));

const tools = (await client.listTools()).tools.map((tool) => tool.name);
const results = [];
for (;;) {
  const response = await fetch(model, { method: "POST", body: JSON.stringify({ tools, results }) });
  for (const call of await response.json()) {
    results.push(await client.callTool(call, { onprogress() {}, timeout: TIMEOUT_MS }).catch(String));
  }
}
