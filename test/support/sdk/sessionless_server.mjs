// Official SDK server for MCP 2026-07-28. Usage: sessionless_server.mjs [PORT [stateless]]. Uses stdio without PORT.
// It rejects older clients, or with `stateless` serves them without sessions.
import { createServer } from "node:http";
import { McpServer, acceptedContent, createMcpHandler, inputRequired } from "@modelcontextprotocol/server";
import { serveStdio } from "@modelcontextprotocol/server/stdio";
import { z } from "zod";

const [port, legacy = "reject"] = process.argv.slice(2);
const text = (value) => ({ content: [{ type: "text", text: value }] });
const annotations = { readOnlyHint: true };

function make() {
  const server = new McpServer({ name: "sessionless", version: "1" }, { instructions: "Be kind." });
  server.registerTool("echo", { inputSchema: z.object({ message: z.string() }), annotations }, async ({ message }) => text(message));
  server.registerTool("slow", { inputSchema: z.object({}), annotations }, async (_, { mcpReq }) => {
    await mcpReq.notify({ method: "notifications/progress", params: { progress: 1, progressToken: mcpReq._meta.progressToken } });
    return text("done");
  });
  server.registerTool("greet", { inputSchema: z.object({}), annotations }, async (_, { mcpReq }) => {
    const schema = z.object({ name: z.string() });
    const answer = acceptedContent(mcpReq.inputResponses, "who", schema);
    if (answer) return text(`Hello, ${answer.name}`);
    return inputRequired({ inputRequests: { who: inputRequired.elicit({ message: "Who are you?", requestedSchema: schema }) } });
  });
  return server;
}

async function answer(handler, request, response) {
  const parts = [];
  for await (const part of request) parts.push(part);
  const closed = new AbortController();
  response.on("close", () => closed.abort());
  const { method, headers, url } = request;
  const body = parts.length ? Buffer.concat(parts) : undefined;
  const result = await handler.fetch(new Request(`http://localhost${url}`, { method, headers, body, signal: closed.signal }));
  response.writeHead(result.status, Object.fromEntries(result.headers));
  for await (const part of result.body ?? []) response.write(part);
  response.end();
}

if (port) {
  const handler = createMcpHandler(make, { legacy });
  createServer((request, response) => answer(handler, request, response).catch(() => response.destroy())).listen(Number(port), "127.0.0.1");
} else {
  serveStdio(make, { legacy: "reject" });
}
