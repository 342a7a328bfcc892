// An identity provider for the lab tests: oidc-provider with dynamic registration, PKCE, refresh tokens and JWT
// access tokens for any resource. Every user is logged in without a password. The client "nightly-report" is a program.
// Usage: identity_provider.mjs [CERTIFICATE KEY], which selects HTTPS. Prints {"issuer": URL}, then answers each JSON
// line on stdin with one line that has the current state:
//   {"rotate": true}              sign with a new key, and publish it along with the previous ones
//   {"withdraw": true}            stop publishing all but the newest key
//   {"down": true}                reset every connection, until "down" is false
//   {"sign": CLAIMS, "kid": ID}   return a token with these claims; kid is optional
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { createInterface } from "node:readline";
import { importJWK, SignJWT } from "jose";
import Provider from "oidc-provider";

const [certificate, key] = process.argv.slice(2);
const state = { down: false, keyRequests: 0, grants: {} };
let keys = [];
let provider, handler;

console.info = console.warn = () => {}; // notices about development settings

// A provider's keys are fixed, so each change of keys creates a new one, with the same storage.
const records = new Map();
const adapter = (model) => ({
  upsert: async (id, record) => { records.set(`${model}:${id}`, record); },
  find: async (id) => records.get(`${model}:${id}`),
  findByUid: async (uid) => [...records.values()].find((record) => record.kind === model && record.uid === uid),
  consume: async (id) => { records.get(`${model}:${id}`).consumed = Math.floor(Date.now() / 1000); },
  destroy: async (id) => { records.delete(`${model}:${id}`); },
});

function configure() {
  provider = new Provider(issuer, {
    adapter,
    clients: [{ client_id: "nightly-report", client_secret: "secret-of-the-program", grant_types: ["client_credentials"], response_types: [] }],
    jwks: { keys },
    cookies: { keys: ["test"] },
    scopes: ["openid", "offline_access", "mcp"],
    features: {
      clientCredentials: { enabled: true },
      devInteractions: { enabled: false },
      registration: { enabled: true },
      resourceIndicators: {
        enabled: true,
        getResourceServerInfo: (_, resource) => ({ scope: "mcp", audience: resource, accessTokenFormat: "jwt" }),
      },
    },
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
    issueRefreshToken: () => true,
    extraTokenClaims: () => ({ realm_access: { roles: ["dev"] } }),
  });
  provider.on("grant.success", ({ oidc: { params } }) => {
    state.grants[params.grant_type] = (state.grants[params.grant_type] ?? 0) + 1;
  });
  handler = provider.callback();
}

function rotate() {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  keys = [{ ...privateKey.export({ format: "jwk" }), kid: randomUUID(), use: "sig" }, ...keys];
  configure();
}

async function logIn(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId: params.login_hint, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  grant.addResourceScope(params.resource, params.scope);
  await provider.interactionFinished(request, response,
    { login: { accountId: params.login_hint }, consent: { grantId: await grant.save() } });
}

function serve(request, response) {
  if (state.down) return request.socket.destroy();
  if (request.url === "/jwks") state.keyRequests++;
  return request.url.startsWith("/interaction/") ? logIn(request, response) : handler(request, response);
}

const server = certificate ? https.createServer({ cert: readFileSync(certificate), key: readFileSync(key) }, serve)
  : http.createServer(serve);
await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
const issuer = `${certificate ? "https://localhost" : "http://127.0.0.1"}:${server.address().port}`;
rotate();
console.log(JSON.stringify({ issuer }));

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line);
  state.down = command.down ?? state.down;
  if (command.rotate) rotate();
  if (command.withdraw) {
    keys = keys.slice(0, 1);
    configure();
  }
  const token = command.sign && await new SignJWT({ iss: issuer, ...command.sign })
    .setProtectedHeader({ alg: "PS256", typ: "at+jwt", kid: command.kid ?? keys[0].kid })
    .sign(await importJWK(keys[0], "PS256"));
  console.log(JSON.stringify({ ...state, token }));
}
process.exit(0);
