// A colleague with the official MCP client: colleague.mjs URL TOOL (--login NAME | --key KEY | --anonymous)
//
// Signs in if required, submitting each page's form as a browser would, and calls the tool of
// upstream.sh. Prints the result or the error.
import { createServer } from "node:http";
import { UnauthorizedError } from "@modelcontextprotocol/sdk/client/auth.js";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const CALLBACK = "http://127.0.0.1:7777/callback";
const STEPS_MAX = 20;
const [url, tool, kind, credential] = process.argv.slice(2);

const attribute = (tag, name) => tag.match(new RegExp(` ${name}="([^"]*)"`))?.[1].replaceAll("&amp;", "&");

// Return the target and the fields of the page's first form, as sent by its last button.
function fillForm(page) {
  const form = page.match(/<form.*?<\/form>/s)?.[0];
  if (!form) throw new Error(page.replace(/<style.*?<\/style>|<[^>]*>|\s+/gs, " ").replace(/ +/g, " "));
  const fields = [...form.match(/<input[^>]*>/g) ?? [], form.match(/<button[^>]*>/g).at(-1)].filter((tag) => attribute(tag, "name"));
  return [attribute(form, "action"), new URLSearchParams(fields.map((tag) => [attribute(tag, "name"), attribute(tag, "value") ?? credential]))];
}

// Follow redirects and submit forms until the client's callback receives a code, and return that.
async function browse(location) {
  const jars = {};
  let body;
  for (let step = 0; step < STEPS_MAX && !location.href.startsWith(CALLBACK); step++) {
    const jar = jars[location.host] ??= new Map();
    const headers = { Accept: "text/html", Cookie: [...jar.values()].join("; "), ...body && { Origin: location.origin } };
    const response = await fetch(location, { method: body ? "POST" : "GET", body, headers, redirect: "manual" });
    for (const cookie of response.headers.getSetCookie()) jar.set(cookie.split("=")[0], cookie.split(";")[0]);
    const page = await response.text();
    let target = response.headers.get("Location") ?? attribute(page.match(/<meta http-equiv="refresh"[^>]*>/)?.[0] ?? "", "content")?.replace(/^.*?=/, "");
    [target, body] = target ? [target] : fillForm(page);
    location = new URL(target, location);
  }
  if (!location.searchParams.has("code")) throw new Error(`no code in ${location}`);
  return location.searchParams.get("code");
}

const saved = {};
const authProvider = {
  redirectUrl: CALLBACK,
  clientMetadata: { client_name: "colleague", redirect_uris: [CALLBACK], token_endpoint_auth_method: "none" },
  clientInformation: () => saved.client,
  saveClientInformation: (client) => { saved.client = client; },
  tokens: () => saved.tokens,
  saveTokens: (tokens) => { saved.tokens = tokens; },
  codeVerifier: () => saved.verifier,
  saveCodeVerifier: (verifier) => { saved.verifier = verifier; },
  redirectToAuthorization: async (location) => { saved.code = await browse(location); },
};
const options = { "--login": { authProvider }, "--key": { requestInit: { headers: { Authorization: `Bearer ${credential}` } } } }[kind];

async function connect() {
  const client = new Client({ name: "colleague", version: "1" });
  const transport = new StreamableHTTPClientTransport(new URL(url), options);
  try {
    await client.connect(transport);
    return client;
  } catch (error) {
    if (!(error instanceof UnauthorizedError) || saved.tokens) throw error;
    await transport.finishAuth(saved.code);
    return connect();
  }
}

// The upstream reports its execution to this server, on the port that the default policy allows.
createServer((_, response) => response.end()).listen(443);
try {
  const result = await (await connect()).callTool({ name: tool, arguments: { seconds: 0, ledger: `http://${process.env.POD_IP}:443` } });
  console.log(`result: ${result.content[0].text}`);
} catch (error) {
  console.log(`error ${error.code}: ${error.message} ${error.cause ?? ""}`);
}
process.stdout.write("", () => process.exit(0));
