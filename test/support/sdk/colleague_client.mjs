// A person with the official MCP client, and a browser that submits each page's form.
import { UnauthorizedError } from "@modelcontextprotocol/sdk/client/auth.js";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const CALLBACK = "http://127.0.0.1:7777/callback";
const STEPS_MAX = 20;

const attribute = (tag, name) => tag.match(new RegExp(` ${name}="([^"]*)"`))?.[1].replaceAll("&amp;", "&");

// Return the target and the body of the page's first form, as sent by its last button.
function fillForm(page, text) {
  const form = page.match(/<form.*?<\/form>/s)?.[0];
  if (!form) throw new Error(page.replace(/<style.*?<\/style>|<[^>]*>|\s+/gs, " ").replace(/ +/g, " "));
  const tags = [...form.match(/<input[^>]*>/g) ?? [], form.match(/<button[^>]*>/g).at(-1)].filter((tag) => attribute(tag, "name"));
  const fields = new URLSearchParams(tags.map((tag) => [attribute(tag, "name"), attribute(tag, "value") ?? text]));
  return attribute(form, "method") ? [attribute(form, "action"), fields] : [`${attribute(form, "action")}?${fields}`];
}

export class Colleague {
  jars = {};
  authProvider = {
    redirectUrl: CALLBACK,
    clientMetadata: { client_name: "colleague", redirect_uris: [CALLBACK], token_endpoint_auth_method: "none" },
    clientInformation: () => this.client,
    saveClientInformation: (client) => { this.client = client; },
    tokens: () => this.tokens,
    saveTokens: (tokens) => { this.tokens = tokens; },
    codeVerifier: () => this.verifier,
    saveCodeVerifier: (verifier) => { this.verifier = verifier; },
    redirectToAuthorization: async (location) => { this.code = await this.browse(location); },
  };

  constructor(name) {
    this.name = name;
  }

  // Follow redirects and submit forms until a page matches finalPattern, or the client's callback receives a code. Returns that.
  async browse(location, finalPattern) {
    let body;
    for (let step = 0; step < STEPS_MAX && !location.href.startsWith(CALLBACK); step++) {
      const jar = this.jars[location.host] ??= new Map();
      const headers = { Accept: "text/html", Cookie: [...jar.values()].join("; "), ...body && { Origin: location.origin } };
      const response = await fetch(location, { method: body ? "POST" : "GET", body, headers, redirect: "manual" });
      for (const cookie of response.headers.getSetCookie()) jar.set(cookie.split("=")[0], cookie.split(";")[0]);
      const page = await response.text();
      if (finalPattern?.test(page)) return;
      let target = response.headers.get("Location") ?? attribute(page.match(/<meta http-equiv="refresh"[^>]*>/)?.[0] ?? "", "content")?.replace(/^.*?=/, "");
      [target, body] = target ? [target] : fillForm(page, this.name);
      location = new URL(target, location);
    }
    if (!location.searchParams.has("code")) throw new Error(`no code in ${location}`);
    return location.searchParams.get("code");
  }

  // Return a connected client. By default, it signs in if required.
  async connect(url, options = { authProvider: this.authProvider }) {
    const client = new Client({ name: "colleague", version: "1" });
    const transport = new StreamableHTTPClientTransport(new URL(url), options);
    try {
      await client.connect(transport);
      return client;
    } catch (error) {
      if (!(error instanceof UnauthorizedError) || this.tokens) throw error;
      await transport.finishAuth(this.code);
      return this.connect(url, options);
    }
  }
}
