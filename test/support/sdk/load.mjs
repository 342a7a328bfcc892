// Load generator: load.mjs URL CLIENTS [FILE]. Official SDK clients call tools until stdin closes.
// Every second client uses SDK v2 and is sessionless. Prints call counts and errors as one JSON line.
// Its member `writes` has the outcome of each mutating call, for test/lab/outcomes.py.
// FILE lists calls and their expected results: [{"params": ..., "result": ...}, ...].
// --negotiate lets SDK v2 fall back to a session. --no-elicitation leaves out the tool that prompts.
// --write-steps N makes only mutating calls of N steps, alternately to `write` and `program_write`.
import { readFileSync } from "node:fs";
import { isDeepStrictEqual, parseArgs } from "node:util";
import { ElicitRequestSchema } from "@modelcontextprotocol/sdk/types.js";
import { Client as Client2, StreamableHTTPClientTransport as Transport2 } from "@modelcontextprotocol/client";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { sessionless } from "./sessionless.mjs";

const { values: flags, positionals: [url, clients, file] } = parseArgs({
  allowPositionals: true,
  options: { negotiate: { type: "boolean" }, "no-elicitation": { type: "boolean" }, "write-steps": { type: "string" },
    "list-exhausted": { type: "boolean" } } });
const writeSteps = Number(flags["write-steps"] ?? 0);
const known = file ? JSON.parse(readFileSync(file)) : null;
const counts = { known: 0, restarted: 0, slow: 0, write: 0, greet: 0, unknown: 0, longest: 0, errors: [], failed: [],
  exhausted: [], writes: {} };
let stopping = false;
process.stdin.on("end", () => { stopping = true; }).resume();

async function connect(number) {
  const info = { name: `load-${number}`, version: "1" };
  const usesV2 = number % 2 === 1;
  const capabilities = { elicitation: {} };
  const client = usesV2 ? new Client2(info, { capabilities, versionNegotiation: { mode: "auto" } })
    : new Client(info, { capabilities });
  client.setRequestHandler(usesV2 ? "elicitation/create" : ElicitRequestSchema,
    () => ({ action: "accept", content: { name: "load" } }));
  await client.connect(usesV2 ? new Transport2(new URL(url)) : new StreamableHTTPClientTransport(new URL(url)),
    usesV2 && !flags.negotiate ? sessionless : undefined);
  const options = { timeout: writeSteps ? 60000 : 20000 };
  return { client, callTool: (call) => (usesV2 ? client.callTool(call, options) : client.callTool(call, undefined, options)) };
}

// The first result after an upstream restart ends with a note, which is not compared.
function compare({ params, result }, actual) {
  if (actual.content.at(-1)?.text?.startsWith("Note: the server")) {
    actual.content.pop();
    counts.restarted++;
  }
  if (isDeepStrictEqual(actual.content, result.content)) counts.known++;
  else counts.errors.push(`${JSON.stringify(params)}: ${JSON.stringify(actual).slice(0, 400)}`);
}

// --list-exhausted reports the start and end times of calls that reached the attempt limit, or nginx's:
// it tries each node twice, and each kill can cost it a lost and a refused connection.
function recordError(list, since, text) {
  if (flags["list-exhausted"] && /Call failed after 3 attempts|502 Bad Gateway[^]*nginx/.test(text)) counts.exhausted.push([since, Date.now()]);
  else list.push(text);
}

async function work(number) {
  await new Promise((resolve) => setTimeout(resolve, writeSteps * 250 * number / clients)); // stagger the calls
  let { client, callTool } = await connect(number);
  let connected = true;
  for (let i = 0; !stopping; i++) {
    const name = writeSteps ? "write" : ["write", "slow", flags["no-elicitation"] ? "slow" : "greet", "slow"][(i + (number >> 1)) % 4];
    const line = `${number}-${i}`;
    const since = Date.now();
    try {
      if (i % 5 === 4 || !connected) {
        connected = false;
        await client.close();
        ({ client, callTool } = await connect(number));
        connected = true;
      }
      if (known) {
        const call = known[(i * 7 + number) % known.length];
        compare(call, await callTool(call.params));
        counts.longest = Math.max(counts.longest, Date.now() - since);
        continue;
      }
      const result = await callTool({
        name: writeSteps && (i + (number >> 1)) % 2 ? "program_write" : name,
        arguments: { steps: writeSteps || 1 + (i + number) % 4, line: name === "write" ? line : undefined } });
      counts[name]++;
      if (name === "write") counts.writes[line] = result.isError ? { error: result.content[0].text } : {};
      if (result.isError && result.content[0].text.startsWith("Outcome unknown")) counts.unknown++;
      else if (result.content[0].text !== (name === "greet" ? "Hello, load" : "done")) recordError(counts.errors, since, `${name} of ${number}: ${result.content[0].text}`);
    } catch (error) {
      if (name === "write" && !known) counts.writes[line] = { error: `${error}`, code: error.data?.status ?? error.code ?? 0 };
      recordError(name === "write" && !known ? counts.failed : counts.errors, since,
        `${new Date(since).toISOString()}: ${known ? known[(i * 7 + number) % known.length].params.name : name} of ${number}, session ${client.transport?.sessionId}, after ${Date.now() - since} ms: ${error} ${error.cause ?? ""}`);
    }
    counts.longest = Math.max(counts.longest, Date.now() - since);
  }
  await client.close();
}

await Promise.all(Array.from({ length: Number(clients) }, (_, number) => work(number)));
process.stdout.write(`${JSON.stringify(counts)}\n`, () => process.exit(0)); // a pipe takes only 64 KiB at once
