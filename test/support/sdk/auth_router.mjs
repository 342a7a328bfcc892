// An upstream behind the official SDK's authorization router, with its default rate limits and secret lifetime.
// The login page accepts any name. Prints {"url", "issuer"}. Each input line expires all access tokens, and is
// answered with the numbers of clients and refreshes.
// Usage: auth_router.mjs [SECONDS [ADDRESS]]. With SECONDS, it announces that token lifetime, and does not limit token requests.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { InvalidGrantError, InvalidTokenError } from "@modelcontextprotocol/sdk/server/auth/errors.js";
import { requireBearerAuth } from "@modelcontextprotocol/sdk/server/auth/middleware/bearerAuth.js";
import { getOAuthProtectedResourceMetadataUrl, mcpAuthRouter } from "@modelcontextprotocol/sdk/server/auth/router.js";
import { createMcpExpressApp } from "@modelcontextprotocol/sdk/server/express.js";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";

const [lifetime, host = "127.0.0.1"] = process.argv.slice(2);
const [clients, codes, accessTokens, refreshTokens] = [new Map(), new Map(), new Map(), new Map()];
let refreshes = 0;

function store(map, grant) {
  const key = randomUUID();
  map.set(key, grant);
  return key;
}

function find(map, client, key) {
  if (map.get(key)?.clientId !== client.client_id) throw new InvalidGrantError("unknown or already used");
  return map.get(key);
}

function redeem(map, client, key) {
  const grant = { ...find(map, client, key), expiresAt: Date.now() / 1000 + 3600 };
  map.delete(key);
  if (map === refreshTokens) refreshes++;
  grant.refreshes = map === refreshTokens ? grant.refreshes + 1 : 0;
  return { token_type: "bearer", expires_in: Number(lifetime ?? 3600), access_token: store(accessTokens, grant), refresh_token: store(refreshTokens, grant) };
}

const provider = {
  clientsStore: { getClient: (id) => clients.get(id), registerClient: (client) => clients.set(client.client_id, client) && client },
  authorize: (client, request, response) => response.send(`<form action="/login"><input name="login">
    <input type="hidden" name="code" value="${store(codes, { ...request, clientId: client.client_id })}">
    <button type="submit">Log in</button></form>`),
  challengeForAuthorizationCode: (client, code) => find(codes, client, code).codeChallenge,
  exchangeAuthorizationCode: (client, code) => redeem(codes, client, code),
  exchangeRefreshToken: (client, token) => redeem(refreshTokens, client, token),
  verifyAccessToken(token) {
    if (accessTokens.get(token)?.resource?.href !== url.href) throw new InvalidTokenError("not valid for this server");
    return accessTokens.get(token);
  },
};

const app = createMcpExpressApp({ host });
const listener = app.listen(0, host);
await once(listener, "listening");
const url = new URL(`http://${host}:${listener.address().port}/mcp`);
app.use(mcpAuthRouter({ provider, issuerUrl: new URL(url.origin), resourceServerUrl: url, tokenOptions: lifetime && { rateLimit: false } }));
app.get("/login", ({ query: { code, login } }, response) => {
  const grant = Object.assign(codes.get(code), { user: login });
  response.redirect(`${grant.redirectUri}?${new URLSearchParams({ code, state: grant.state })}`);
});
app.use("/mcp", requireBearerAuth({ verifier: provider, resourceMetadataUrl: getOAuthProtectedResourceMetadataUrl(url) }));
app.get("/mcp", (_, response) => response.sendStatus(405));
app.post("/mcp", async (request, response) => {
  const server = new McpServer({ name: "notes", version: "1" });
  const transport = new StreamableHTTPServerTransport({});
  for (const name of ["whoami", "read", "remember"]) {
    server.registerTool(name, {}, () => ({ content: [{ type: "text", text: request.auth.user }], _meta: { refreshes: request.auth.refreshes } }));
  }
  await server.connect(transport);
  await transport.handleRequest(request, response, request.body);
});

console.log(JSON.stringify({ url, issuer: url.origin }));
for await (const _ of createInterface({ input: process.stdin })) {
  accessTokens.clear();
  console.log(JSON.stringify({ clients: clients.size, refreshes }));
}
process.exit(0);
