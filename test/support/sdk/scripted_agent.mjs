// The TypeScript SDK as an agent that logs in with OAuth: scripted_agent.mjs URL PROTOCOL_VERSION MODEL_URL.
// The scripted model responds to /authorize with a code, as the user would, and to /turn with tool calls.
import { UnauthorizedError } from "@modelcontextprotocol/sdk/client/auth.js";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const [url, protocolVersion, model] = process.argv.slice(2);
const ask = async (path, body) => (await fetch(model + path, { method: "POST", body: JSON.stringify(body) })).json();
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
  redirectToAuthorization: (location) => { saved.authorization = location; },
};

// The SDK has no option for the version that it proposes.
class Transport extends StreamableHTTPClientTransport {
  send(message, options) {
    if (message.method === "initialize") message.params.protocolVersion = protocolVersion;
    return super.send(message, options);
  }
}

async function connect() {
  const client = new Client({ name: "scripted-agent", version: "1" });
  const transport = new Transport(new URL(url), { authProvider });
  try {
    await client.connect(transport);
    return client;
  } catch (error) {
    if (!(error instanceof UnauthorizedError) || saved.tokens) throw error;
    await transport.finishAuth(await ask("/authorize", { url: saved.authorization }));
    return connect();
  }
}

const client = await connect();
const tools = (await client.listTools()).tools.map((tool) => tool.name);
const results = [];
for (;;) {
  for (const [, name, input] of await ask("/turn", { tools, results }))
    results.push(await client.callTool({ name, arguments: input }).catch(String));
}
