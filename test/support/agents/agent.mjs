// A LangChain program with default settings: agent.mjs URL. Each input line is a tool call,
// {"name": ..., "arguments": {...}}, and each output line is its result as JSON.
import { createInterface } from "node:readline";
import { MultiServerMCPClient } from "@langchain/mcp-adapters";

const client = new MultiServerMCPClient({ mcpServers: { gateway: { url: process.argv[2] } } });
const tools = await client.getTools();
for await (const line of createInterface({ input: process.stdin })) {
  const call = JSON.parse(line);
  const tool = tools.find(({ name }) => name.endsWith(call.name));
  console.log(JSON.stringify(await tool.invoke(call.arguments)));
}
await client.close();
