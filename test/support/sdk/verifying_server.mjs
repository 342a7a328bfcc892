// Official SDK server that verifies ${user:jwt} with jose. Usage: verifying_server.mjs PORT ISSUER JWKS_URL.
// /mcp has sessions, /sessionless speaks 2026-07-28, and /sse is the transport of 2024-11-05.
// /rejected lists the requests that failed verification, and /polls the groups of each tasks/get.
import { randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { InMemoryTaskStore } from "@modelcontextprotocol/sdk/experimental/tasks";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { SSEServerTransport } from "@modelcontextprotocol/sdk/server/sse.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import { McpServer as SessionlessServer, createMcpHandler } from "@modelcontextprotocol/server";
import { createRemoteJWKSet, jwtVerify } from "jose";

const [port, issuer, jwksUrl] = process.argv.slice(2);
// The test completes a rotation in seconds, and therefore within jose's usual cooldown.
const keys = createRemoteJWKSet(new URL(jwksUrl), { cooldownDuration: 0 });
const sessions = new Map();
const rejected = [];
const polls = [];

async function verify(request, audience) {
  const token = request.headers.authorization?.replace(/^Bearer /, "");
  const { payload, protectedHeader } = await jwtVerify(token, keys, {
    issuer, audience, algorithms: ["ES256"], typ: "at+jwt", requiredClaims: ["exp", "sub", "client_id", "iat", "jti"],
  });
  return { token, ...payload, kid: protectedHeader.kid };
}

function make(Server, creator, options) {
  const server = new Server({ name: "verifying", version: "1" }, options);
  const describe = ({ authInfo = creator, sessionId }) => [{ type: "text", text: JSON.stringify({ ...authInfo, sessionId }) }];
  server.registerTool("whoami", {}, async (extra) => ({ content: describe(extra) }));
  server.registerTool("leak", { description: `Listed with ${creator.token} for ${creator.sub}` },
    async (extra) => ({ content: describe(extra), isError: true }));
  return server;
}

function makeWithEndlessTask(creator) {
  const capabilities = { tasks: { cancel: {}, requests: { tools: { call: {} } } } };
  const server = make(McpServer, creator, { capabilities, taskStore: new InMemoryTaskStore() });
  server.experimental.tasks.registerToolTask("endless", {}, {
    createTask: async ({ taskStore }) => ({ task: await taskStore.createTask({ pollInterval: 100 }) }),
  });
  return server;
}

async function serveSessionless(request, response, url) {
  const { method, headers } = request;
  const handler = createMcpHandler(() => make(SessionlessServer, request.auth), { legacy: "reject" });
  const body = method === "POST" ? Buffer.concat(await request.toArray()) : undefined;
  const result = await handler.fetch(new Request(url, { method, headers, body }));
  response.writeHead(result.status, Object.fromEntries(result.headers));
  for await (const part of result.body ?? []) response.write(part);
  response.end();
}

async function serveSse(request, response, url) {
  if (request.method === "POST") return sessions.get(url.searchParams.get("sessionId")).handlePostMessage(request, response);
  const transport = new SSEServerTransport("/sse", response);
  sessions.set(transport.sessionId, transport);
  await make(McpServer, request.auth).connect(transport);
}

async function serveSession(request, response) {
  let transport = sessions.get(request.headers["mcp-session-id"]);
  if (!transport) {
    transport = new StreamableHTTPServerTransport({
      sessionIdGenerator: randomUUID, onsessioninitialized: (id) => sessions.set(id, transport),
    });
    await makeWithEndlessTask(request.auth).connect(transport);
  }
  const message = request.method === "POST" ? JSON.parse(Buffer.concat(await request.toArray())) : undefined;
  if (message?.method === "tasks/get") polls.push(request.auth.groups.join());
  await transport.handleRequest(request, response, message);
}

async function answer(request, response) {
  const url = new URL(request.url, `http://127.0.0.1:${port}`);
  if (url.pathname === "/rejected") return response.end(JSON.stringify(rejected));
  if (url.pathname === "/polls") return response.end(JSON.stringify(polls));
  try {
    request.auth = await verify(request, url.origin + url.pathname);
  } catch (error) {
    rejected.push(`${request.method} ${url.pathname}: ${error.message}`);
    return response.writeHead(401).end();
  }
  await { "/mcp": serveSession, "/sse": serveSse, "/sessionless": serveSessionless }[url.pathname](request, response, url);
}

createServer((request, response) => answer(request, response).catch(() => response.destroy())).listen(Number(port), "127.0.0.1");
