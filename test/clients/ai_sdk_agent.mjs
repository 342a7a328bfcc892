// An agent on Vercel's AI SDK: node ai_sdk_agent.mjs MODEL_URL, with its servers in ./mcp.json.
// Its provider posts the prompt and the tools to the scripted model, which responds with tool calls.
import { readFileSync } from "node:fs";
import { createMCPClient } from "@ai-sdk/mcp";
import { Experimental_StdioMCPTransport as StdioTransport } from "@ai-sdk/mcp/mcp-stdio";
import { generateText, stepCountIs } from "ai";

const tools = {};
const instructions = [];
for (const [server, entry] of Object.entries(JSON.parse(readFileSync("mcp.json")).mcpServers)) {
  const client = await createMCPClient({ transport: entry.url ? entry : new StdioTransport(entry) });
  instructions.push(client.instructions ?? "");
  for (const [name, tool] of Object.entries(await client.tools())) {
    tools[`mcp_${server}_${name}`] = tool;
  }
}

const model = {
  specificationVersion: "v3",
  provider: "scripted",
  modelId: "scripted",
  supportedUrls: {},
  async doGenerate({ prompt, tools }) {
    const response = await fetch(process.argv[2], { method: "POST", body: JSON.stringify({ prompt, tools }) });
    return {
      content: await response.json(),
      finishReason: { unified: "tool-calls" },
      usage: { inputTokens: {}, outputTokens: {} },
      warnings: [],
    };
  },
};
await generateText({ model, tools, system: instructions.join("\n"), prompt: "Go.", stopWhen: stepCountIs(100) });
