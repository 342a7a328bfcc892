// Minimal two-tool servers built on the official TypeScript SDK: server.mjs v1|v2 ADDRESS PORT.
// v1 has sessions and responds with JSON on PORT and SSE on PORT + 1. v2 is sessionless and picks the format.
import { randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { z } from "zod";

const [version, address, port] = process.argv.slice(2);

function addTools(server, progressOf) {
  server.registerTool("echo", { inputSchema: z.object({ message: z.string() }), annotations: { readOnlyHint: true } },
    async ({ message }) => ({ content: [{ type: "text", text: message }] }));
  server.registerTool("progress", { inputSchema: z.object({}), annotations: { readOnlyHint: true } }, async (_, context) => {
    await progressOf(context)({ progress: 1, total: 2 });
    return { content: [{ type: "text", text: "done" }] };
  });
  return server;
}

async function v1(enableJsonResponse) {
  const { McpServer } = await import("@modelcontextprotocol/sdk/server/mcp.js");
  const { StreamableHTTPServerTransport } = await import("@modelcontextprotocol/sdk/server/streamableHttp.js");
  const sessions = new Map();
  const progressOf = ({ _meta, sendNotification }) => (params) =>
    sendNotification({ method: "notifications/progress", params: { ...params, progressToken: _meta.progressToken } });
  return async (request, response) => {
    let transport = sessions.get(request.headers["mcp-session-id"]);
    if (!transport) {
      transport = new StreamableHTTPServerTransport({
        enableJsonResponse, sessionIdGenerator: randomUUID, onsessioninitialized: (id) => sessions.set(id, transport),
      });
      await addTools(new McpServer({ name: "bench", version: "1" }), progressOf).connect(transport);
    }
    await transport.handleRequest(request, response);
  };
}

async function v2() {
  const { McpServer, createMcpHandler } = await import("@modelcontextprotocol/server");
  const { toNodeHandler } = await import("@modelcontextprotocol/node");
  const progressOf = ({ mcpReq }) => (params) =>
    mcpReq.notify({ method: "notifications/progress", params: { ...params, progressToken: mcpReq._meta.progressToken } });
  return toNodeHandler(createMcpHandler(() => addTools(new McpServer({ name: "bench", version: "1" }), progressOf)));
}

if (version === "v1") {
  createServer(await v1(true)).listen(Number(port), address);
  createServer(await v1(false)).listen(Number(port) + 1, address);
} else {
  createServer(await v2()).listen(Number(port), address);
}
