// A minimal host of MCP Apps, for test/operations/test_apps_browser.py, which bundles it.
import {Client, StreamableHTTPClientTransport} from "@modelcontextprotocol/client";
import {AppBridge, PostMessageTransport, getToolUiResourceUri} from "@modelcontextprotocol/ext-apps/app-bridge";

const INFO = {name: "host", version: "1"};
const CAPABILITIES = {extensions: {"io.modelcontextprotocol/ui": {mimeTypes: ["text/html;profile=mcp-app"]}}};

// Call a tool and display its app in place of any other. Each request goes to the next URL.
// Returns the tool's result.
window.showApp = async (urls, token, name) => {
    let turn = 0;
    const client = new Client(INFO, {capabilities: CAPABILITIES});
    await client.connect(new StreamableHTTPClientTransport(new URL(urls[0]), {
        requestInit: {headers: {Authorization: `Bearer ${token}`}},
        fetch: (_, init) => fetch(urls[turn++ % urls.length], init),
    }));
    const uri = getToolUiResourceUri((await client.listTools()).tools.find((tool) => tool.name === name));
    const page = (await client.readResource({uri})).contents.find((item) => item.uri === uri);
    const result = await client.callTool({name, arguments: {}});

    const frame = document.createElement("iframe");
    frame.sandbox = "allow-scripts";
    frame.style = "width: 600px; height: 800px";
    document.body.replaceChildren(frame);
    const bridge = new AppBridge(client, INFO, {serverTools: {}, serverResources: {}});
    const initialized = new Promise((resolve) => bridge.oninitialized = resolve);
    await bridge.connect(new PostMessageTransport(frame.contentWindow, frame.contentWindow));
    frame.srcdoc = page.text;
    await initialized;
    await bridge.sendToolInput({arguments: {}});
    await bridge.sendToolResult(result);
    return result;
};
