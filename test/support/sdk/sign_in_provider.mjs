// oidc-provider with its own login and consent pages, as the gateway's OpenID Connect provider and as the
// authorization server of an upstream. Any password is accepted. Prints {"issuer": URL}, and runs until stdin closes.
// Usage: sign_in_provider.mjs CLIENT_ID CLIENT_SECRET REDIRECT_URI [ISSUER CERTIFICATE KEY]
// With an issuer, it serves HTTPS on its port instead of HTTP on loopback.
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import Provider from "oidc-provider";

const [client_id, client_secret, redirect, publicIssuer, certificate, key] = process.argv.slice(2);
console.info = console.warn = () => {}; // notices about development settings

const server = publicIssuer ? https.createServer({ cert: readFileSync(certificate), key: readFileSync(key) }) : http.createServer();
await new Promise((resolve) => server.listen(publicIssuer ? { port: new URL(publicIssuer).port || 443 } : { port: 0, host: "127.0.0.1" }, resolve));
const issuer = publicIssuer ?? `http://127.0.0.1:${server.address().port}`;
const provider = new Provider(issuer, {
  clients: [{ client_id, client_secret, redirect_uris: [redirect], grant_types: ["authorization_code", "refresh_token"] }],
  scopes: ["openid", "offline_access", "notes"],
  claims: { openid: ["sub"], email: ["email", "email_verified"], profile: ["groups"] },
  features: {
    registration: { enabled: true },
    revocation: { enabled: true },
    resourceIndicators: {
      enabled: true,
      getResourceServerInfo: (_, resource) => ({ scope: "notes", audience: resource, accessTokenFormat: "jwt" }),
    },
  },
  findAccount: (_, accountId) => ({
    accountId,
    claims: () => ({ sub: accountId, email: `${accountId}@example.com`, email_verified: true, groups: ["dev"] }),
  }),
  extraTokenClaims: (_, token) => ({ username: token.accountId }),
  rotateRefreshToken: true,
});
server.on("request", provider.callback());
console.log(JSON.stringify({ issuer }));
process.stdin.on("end", () => process.exit(0)).resume();
