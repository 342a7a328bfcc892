// A colleague with the official MCP client: colleague.mjs URL TOOL (--login NAME | --key KEY | --anonymous)
//
// Signs in if required, submitting each page's form as a browser would, and calls the tool of
// test/kubernetes/upstream.sh. Prints the result or the error.
import { createServer } from "node:http";
import { Colleague } from "./colleague_client.mjs";

const [url, tool, kind, credential] = process.argv.slice(2);
const options = { "--anonymous": {}, "--key": { requestInit: { headers: { Authorization: `Bearer ${credential}` } } } }[kind];

// The upstream reports its execution to this server, on the port that the default policy allows.
createServer((_, response) => response.end()).listen(443);
try {
  const client = await new Colleague(credential).connect(url, options);
  const result = await client.callTool({ name: tool, arguments: { seconds: 0, ledger: `http://${process.env.POD_IP}:443` } });
  console.log(`result: ${result.content[0].text}`);
} catch (error) {
  console.log(`error ${error.code}: ${error.message} ${error.cause ?? ""}`);
}
process.stdout.write("", () => process.exit(0));
