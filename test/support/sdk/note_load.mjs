// note_load.mjs URL KEY...: each key's user saves notes with notebook_server.sh until stdin closes, and then
// loads them. The clients are alternately of SDK v1 and v2, stay connected throughout, and never retry a save.
//
// Prints one JSON line per call: the user's number, the note that it was to save or the notes that it has
// loaded, and the error, if any. `absent` is true if the result says that the user's files are absent.
import { setTimeout as sleep } from "node:timers/promises";
import * as v2 from "@modelcontextprotocol/client";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const PAUSE_MS = 700;
const [url, ...keys] = process.argv.slice(2);
let stopping = false;
process.stdin.on("end", () => { stopping = true; }).resume();

async function connect(key, user) {
  const sdk = user % 2 ? v2 : { Client, StreamableHTTPClientTransport };
  const client = new sdk.Client({ name: "notes", version: "1" }, sdk === v2 ? { versionNegotiation: { mode: "auto" } } : {});
  await client.connect(new sdk.StreamableHTTPClientTransport(new URL(url),
    { requestInit: { headers: { Authorization: `Bearer ${key}` } } }));
  return client;
}

async function call(client, name, args) {
  await sleep(2 * PAUSE_MS * Math.random());
  try {
    const { content: [{ text }, ...remarks], isError } = await client.callTool({ name, arguments: args });
    return isError ? { error: text } : { text, absent: remarks.some((remark) => remark.text.includes("absent until")) };
  } catch (error) {
    return { error: `${error} ${error.cause ?? ""}`, code: error.data?.status ?? error.code ?? 0 };
  }
}

await Promise.all(keys.map(async (key, user) => {
  const client = await connect(key, user);
  for (let i = 0; !stopping; i++) {
    const note = `${user}-${i}`;
    console.log(JSON.stringify({ user, note, ...await call(client, "save", { line: note }) }));
  }
  const { text, ...outcome } = await call(client, "load", {});
  console.log(JSON.stringify({ user, loaded: text?.match(/\d+-\d+/g) ?? [], ...outcome }));
}));
process.stdout.write("", () => process.exit(0));
