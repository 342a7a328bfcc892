// Official clients that call tools without a pause, until standard input ends: load.mjs URL CLIENTS [FILE]. Every other one is
// of the second SDK, and has no session. The file has calls and what they are answered: [{"params": ..., "result": ...}, ...]. Then one line of JSON: how many calls, and each error that a client saw.
// --negotiate lets the second SDK fall back to a session. --no-elicitation leaves out the tool that prompts.
import { readFileSync } from "node:fs";
import { isDeepStrictEqual, parseArgs } from "node:util";
import { ElicitRequestSchema } from "@modelcontextprotocol/sdk/types.js";
import { Client as Client2, StreamableHTTPClientTransport as Transport2 } from "@modelcontextprotocol/client";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const { values: flags, positionals: [url, clients, file] } = parseArgs({
  allowPositionals: true, options: { negotiate: { type: "boolean" }, "no-elicitation": { type: "boolean" } } });
const mode = flags.negotiate ? "auto" : { pin: "2026-07-28" };
const known = file ? JSON.parse(readFileSync(file)) : null;
const counts = { known: 0, anew: 0, slow: 0, write: 0, greet: 0, unknown: 0, longest: 0, errors: [], failed: [] };
let over = false;
process.stdin.on("end", () => { over = true; }).resume();

async function connect(number) {
  const info = { name: `load-${number}`, version: "1" };
  const modern = number % 2 === 1;
  const capabilities = { elicitation: {} };
  const client = modern ? new Client2(info, { capabilities, versionNegotiation: { mode } })
    : new Client(info, { capabilities });
  client.setRequestHandler(modern ? "elicitation/create" : ElicitRequestSchema,
    () => ({ action: "accept", content: { name: "load" } }));
  await client.connect(modern ? new Transport2(new URL(url)) : new StreamableHTTPClientTransport(new URL(url)));
  const options = { timeout: 20000 };
  return { client, ask: (call) => (modern ? client.callTool(call, options) : client.callTool(call, undefined, options)) };
}

// Its first result after a server began anew has a note at the end.
function compare({ params, result }, told) {
  if (told.content.at(-1)?.text?.startsWith("Note: the server")) {
    told.content.pop();
    counts.anew++;
  }
  if (isDeepStrictEqual(told.content, result.content)) counts.known++;
  else counts.errors.push(`${JSON.stringify(params)}: ${JSON.stringify(told).slice(0, 400)}`);
}

async function work(number) {
  let { client, ask } = await connect(number);
  for (let i = 0; !over; i++) {
    const name = ["write", "slow", flags["no-elicitation"] ? "slow" : "greet", "slow"][(i + (number >> 1)) % 4];
    const line = `${number}-${i}`;
    const since = Date.now();
    try {
      if (i % 5 === 4) {
        await client.close();
        ({ client, ask } = await connect(number));
      }
      if (known) {
        const call = known[(i * 7 + number) % known.length];
        compare(call, await ask(call.params));
        counts.longest = Math.max(counts.longest, Date.now() - since);
        continue;
      }
      const result = await ask({ name, arguments: { steps: 1 + (i + number) % 4, line: name === "write" ? line : undefined } });
      counts[name]++;
      if (result.isError && result.content[0].text.startsWith("Outcome unknown")) counts.unknown++;
      else if (result.content[0].text !== (name === "greet" ? "Hello, load" : "done")) counts.errors.push(`${name} of ${number}: ${result.content[0].text}`);
    } catch (error) {
      (name === "write" && !known ? counts.failed : counts.errors).push(
        `${name} of ${number}, session ${client.transport?.sessionId}, after ${Date.now() - since} ms: ${error}`);
    }
    counts.longest = Math.max(counts.longest, Date.now() - since);
  }
  await client.close();
}

await Promise.all(Array.from({ length: Number(clients) }, (_, number) => work(number)));
console.log(JSON.stringify(counts));
process.exit(0);
