// An MCP client with failover, using the official SDK.
//
//     npm install && node client.ts [URL,URL,URL [TOOL [ARGUMENTS]]]      (Node.js 26 or later)
//
// Connects, lists the tools and calls one. Behind a load balancer, use one URL and omit `fetch`.
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";

const [urls = "http://127.0.0.1:8080/mcp", tool = "forecast", text = '{"city": "Bern", "days": 3}'] =
  process.argv.slice(2);
const nodes = urls.split(",");

// Send each request to the first available node. Sessions are valid on every node, and the cluster
// deduplicates retries. The SDK resumes interrupted streams itself.
async function fetchWithFailover(_url: string | URL, init?: RequestInit): Promise<Response> {
  for (let tries = 0; tries < 100 && !init?.signal?.aborted; tries++) {
    const response = await fetch(nodes[0], init).catch(() => undefined);
    if (response && response.status !== 503) return response;
    nodes.push(nodes.shift()!);
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  throw new Error("no node is available");
}

const client = new Client({ name: "example", version: "1" });
await client.connect(new StreamableHTTPClientTransport(new URL(nodes[0]), { fetch: fetchWithFailover }));
console.log("tools:", ...(await client.listTools()).tools.map((entry) => entry.name));

// Each progress notification resets the timeout.
const result = await client.callTool({ name: tool, arguments: JSON.parse(text) }, {
  onprogress: ({ progress, total }) => console.log(`progress: ${progress} of ${total ?? "?"}`),
  resetTimeoutOnProgress: true,
});
const [first] = result.content;
console.log("result:", first.type === "text" ? first.text : first);
await client.close();
