// An official SDK client that knows only the gateway's URL and logs in with OAuth.
// Usage: oauth_client.mjs {v1 | v2 | negotiating} URL USER. Answers each JSON line on stdin with one line:
//   {"browse": true}       connect without a token, up to the redirect that carries the authorization code
//   {"connect": true}      exchange the code for tokens and connect
//   {"name": TOOL, ...}    call a tool
//   {"replace": TOKEN}     replace the stored access token, and keep the refresh token
import { createInterface } from "node:readline";

const [version, url, user] = process.argv.slice(2);
const sdk = version === "v1"
  ? { ...await import("@modelcontextprotocol/sdk/client/index.js"), ...await import("@modelcontextprotocol/sdk/client/streamableHttp.js") }
  : await import("@modelcontextprotocol/client");
const redirectUrl = "http://127.0.0.1:1/callback"; // never requested
const saved = {};
const authProvider = {
  redirectUrl,
  clientMetadata: { redirect_uris: [redirectUrl], token_endpoint_auth_method: "none",
    grant_types: ["authorization_code", "refresh_token"], response_types: ["code"] },
  clientInformation: () => saved.client,
  saveClientInformation: (client) => { saved.client = client; },
  tokens: () => saved.tokens,
  saveTokens: (tokens) => { saved.tokens = tokens; },
  codeVerifier: () => saved.verifier,
  saveCodeVerifier: (verifier) => { saved.verifier = verifier; },
  discoveryState: () => saved.discovery,
  saveDiscoveryState: (discovery) => { saved.discovery = discovery; },
  redirectToAuthorization: (location) => { saved.authorization = new URL(location); },
};
let client, transport, callback;

function connect() {
  client = new sdk.Client({ name: `test-${version}`, version: "1" }, version === "negotiating" ? { versionNegotiation: { mode: "auto" } } : {});
  transport = new sdk.StreamableHTTPClientTransport(new URL(url), { authProvider });
  return client.connect(transport);
}

// Follow redirects with cookies, as the user's browser would.
async function browse(location) {
  const cookies = new Map();
  for (let hops = 0; hops < 10 && !location.href.startsWith(redirectUrl); hops++) {
    const response = await fetch(location, { redirect: "manual", headers: { cookie: [...cookies.values()].join("; ") } });
    for (const cookie of response.headers.getSetCookie()) cookies.set(cookie.split("=")[0], cookie.split(";")[0]);
    if (!response.headers.has("location")) throw new Error(await response.text());
    location = new URL(response.headers.get("location"), location);
  }
  return location.searchParams;
}

async function execute(command) {
  if (command.browse) {
    await connect().catch((error) => { if (!saved.authorization) throw error; });
    saved.authorization.searchParams.set("login_hint", user);
    callback = await browse(saved.authorization);
    return Object.fromEntries(saved.authorization.searchParams);
  }
  if (command.connect) {
    await transport.finishAuth(version === "v1" ? callback.get("code") : callback);
    await connect();
    return { session: transport.sessionId ?? null, token: saved.tokens.access_token };
  }
  if (command.replace) {
    saved.tokens = { ...saved.tokens, access_token: command.replace };
    return {};
  }
  return { text: (await client.callTool(command)).content[0].text, token: saved.tokens.access_token };
}

for await (const line of createInterface({ input: process.stdin }))
  console.log(JSON.stringify(await execute(JSON.parse(line)).catch((error) => ({ error: String(error) }))));
process.exit(0);
