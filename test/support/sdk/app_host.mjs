// A host of MCP Apps on the official AppBridge that honors the visibility of tools, and a page that calls each TOOL.
// Prints the label of the server that ran each call, or "refused". Usage: app_host.mjs URL API_KEY TOOL...
import { Client, InMemoryTransport, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { App } from "@modelcontextprotocol/ext-apps";
import { AppBridge, isToolVisibilityModelOnly } from "@modelcontextprotocol/ext-apps/app-bridge";

const [url, key, ...names] = process.argv.slice(2);
const info = { name: "app-host", version: "1" };
const extensions = { "io.modelcontextprotocol/ui": { mimeTypes: ["text/html;profile=mcp-app"] } };
const client = new Client(info, { capabilities: { extensions } });
await client.connect(new StreamableHTTPClientTransport(new URL(url), { requestInit: { headers: { Authorization: `Bearer ${key}` } } }));
const { tools } = await client.listTools();

const bridge = new AppBridge(null, info, { serverTools: {} });
bridge.oncalltool = async (params) => {
  const tool = tools.find(({ name }) => name === params.name);
  if (tool && isToolVisibilityModelOnly(tool)) throw new Error(`${params.name} is only for the model`);
  return client.callTool(params);
};
const [hostSide, pageSide] = InMemoryTransport.createLinkedPair();
const page = new App(info, {}, { autoResize: false });
await bridge.connect(hostSide);
await page.connect(pageSide);

const outcomes = {};
for (const name of names) {
  outcomes[name] = await page.callServerTool({ name, arguments: {} })
    .then(({ content }) => JSON.parse(content[0].text).label, () => "refused");
}
console.log(JSON.stringify(outcomes));
await client.close();
