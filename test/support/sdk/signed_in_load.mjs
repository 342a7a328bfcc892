// signed_in_load.mjs URL: for each name on stdin, a colleague signs in, connects the upstream at URL (auth_router.mjs)
// and calls it until stdin closes, refreshing the client's token every few calls. Nothing is retried.
//
// Prints one JSON line per call: the user, and either the error or the numbers of refreshes of the client's
// token (`login`) and of the gateway's token for the upstream (`connection`), and the duration.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { refreshAuthorization } from "@modelcontextprotocol/sdk/client/auth.js";
import { Colleague } from "./colleague_client.mjs";

const CALLS_PER_TOKEN = 6; // the gateway limits the refreshes of a login per minute
const PAUSE_MS = 800;
// A node of 0.11.0 cannot read the notice of a later one, and only lists the connection.
const CONNECTED = /is connected|Connected <time>[^<]*<\/time> UTC through /;
const url = new URL(process.argv[2]);
const metadata = await (await fetch(new URL("/.well-known/oauth-authorization-server", url))).json();
let stopping = false;

async function waitForTool(client, ...names) {
  while (!stopping) {
    const tool = (await client.listTools()).tools.find(({ name }) => names.includes(name));
    if (tool) return tool.name;
    await sleep(PAUSE_MS);
  }
}

async function work(user) {
  const colleague = new Colleague(user);
  const client = await colleague.connect(url);
  const invitation = await client.callTool({ name: await waitForTool(client, "connect", "whoami") });
  await colleague.browse(new URL(invitation.content[0].text.match(/then retry: (\S+)/)[1]), CONNECTED);
  await waitForTool(client, "whoami");
  for (let i = 1, login = 0; !stopping; i++) {
    const since = Date.now();
    try {
      if (i % CALLS_PER_TOKEN === 0) {
        colleague.tokens = await refreshAuthorization(url.origin, {
          metadata, clientInformation: colleague.client, refreshToken: colleague.tokens.refresh_token });
        login++;
        if (!(await client.listTools()).tools.some(({ name }) => name === "whoami")) throw new Error("the tool is not listed");
      }
      const { tokens } = colleague;
      const result = await client.callTool({ name: "whoami" });
      if (result.content[0].text !== user) throw new Error(result.content[0].text);
      if (colleague.tokens !== tokens) throw new Error("the access token was rejected, and the SDK replaced it");
      console.log(JSON.stringify({ user, login, connection: result._meta.refreshes, ms: Date.now() - since }));
    } catch (error) {
      console.log(JSON.stringify({ user, error: `${error} ${error.cause ?? ""}` }));
    }
    await sleep(PAUSE_MS);
  }
}

const workers = [];
for await (const user of createInterface({ input: process.stdin })) workers.push(work(user));
stopping = true;
await Promise.all(workers);
process.stdout.write("", () => process.exit(0));
