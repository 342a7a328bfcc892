// Official SDK server that provides the fixtures of the 2025-11-25 conformance suite. Usage:
// conforming.mjs stdio, or conforming.mjs PORT for Streamable HTTP with a session for each client.
// It also serves 2026-07-28, with other tools. On stdio, the first request selects the generation.
import { randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Server } from "@modelcontextprotocol/sdk/server/index.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import * as types from "@modelcontextprotocol/sdk/types.js";
import { McpServer, acceptedContent, createMcpHandler, inputRequired } from "@modelcontextprotocol/server";
import { serveStdio } from "@modelcontextprotocol/server/stdio";

const fixtures = JSON.parse(readFileSync(new URL("fixtures.json", import.meta.url)));
const PNG = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGP4z8AAAAMBAQDJ/pLvAAAAAElFTkSuQmCC";
const WAV = "UklGRiYAAABXQVZFZm10IBAAAAABAAEAQB8AAEAfAAABAAgAZGF0YQIAAACAgA==";
const STEP_MS = 50;
const text = (value) => ({ type: "text", text: value });
const image = { type: "image", data: PNG, mimeType: "image/png" };
const resource = (uri, mimeType, value) => ({ type: "resource", resource: { uri, mimeType, text: value } });
const object = (properties, required = []) => ({ type: "object", properties, required });
const options = ["option1", "option2", "option3"];
const titled = ["First", "Second", "Third"].map((word, i) => ({ const: `value${i + 1}`, title: `${word} Option` }));

async function elicit(server, begin, message, requestedSchema, extra) {
  const answer = await extra.sendRequest({ method: "elicitation/create", params: { message, requestedSchema } },
    types.ElicitResultSchema);
  return [text(`${begin}: action=${answer.action}, content=${JSON.stringify(answer.content ?? {})}`)];
}

const tools = {
  test_simple_text: () => [text("This is a simple text response for testing.")],
  test_image_content: () => [image],
  test_audio_content: () => [{ type: "audio", data: WAV, mimeType: "audio/wav" }],
  test_embedded_resource: () => [resource("test://embedded-resource", "text/plain", "This is an embedded resource content.")],
  test_multiple_content_types: () => [text("Multiple content types test:"), image,
    resource("test://mixed-content-resource", "application/json", JSON.stringify({ test: "data", value: 123 }))],
  json_schema_2020_12_tool: (_, args) => [text(JSON.stringify(args))],
  async test_tool_with_logging(server, _, extra) {
    for (const data of ["Tool execution started", "Tool processing data", "Tool execution completed"]) {
      await extra.sendNotification({ method: "notifications/message", params: { level: "info", data } });
      await sleep(STEP_MS);
    }
    return [text("Logged three messages.")];
  },
  async test_tool_with_progress(server, _, extra) {
    for (const progress of [0, 50, 100]) {
      await extra.sendNotification({ method: "notifications/progress",
        params: { progressToken: extra._meta?.progressToken, progress, total: 100 } });
      await sleep(STEP_MS);
    }
    return [text("Done.")];
  },
  async test_sampling(server, { prompt }, extra) {
    const answer = await extra.sendRequest({ method: "sampling/createMessage",
      params: { messages: [{ role: "user", content: text(prompt) }], maxTokens: 100 } }, types.CreateMessageResultSchema);
    return [text(`LLM response: ${answer.content.text}`)];
  },
  test_elicitation: (server, { message }, extra) => elicit(server, "User response", message, object({
    username: { type: "string", description: "User's response" }, email: { type: "string", description: "User's email address" },
  }, ["username", "email"]), extra),
  test_elicitation_sep1034_defaults: (server, _, extra) => elicit(server, "Elicitation completed", "Say who you are.", object({
    name: { type: "string", default: "John Doe" }, age: { type: "integer", default: 30 },
    score: { type: "number", default: 95.5 },
    status: { type: "string", enum: ["active", "inactive", "pending"], default: "active" },
    verified: { type: "boolean", default: true },
  }), extra),
  test_elicitation_sep1330_enums: (server, _, extra) => elicit(server, "Elicitation completed", "Choose.", object({
    untitledSingle: { type: "string", enum: options }, titledSingle: { type: "string", oneOf: titled },
    legacyEnum: { type: "string", enum: ["opt1", "opt2", "opt3"], enumNames: ["Option One", "Option Two", "Option Three"] },
    untitledMulti: { type: "array", items: { type: "string", enum: options } },
    titledMulti: { type: "array", items: { anyOf: titled } },
  }), extra),
};

const prompts = {
  test_simple_prompt: () => [text("This is a simple prompt for testing.")],
  test_prompt_with_arguments: ({ arg1, arg2 }) => [text(`Prompt with arguments: arg1='${arg1}', arg2='${arg2}'`)],
  test_prompt_with_embedded_resource: ({ resourceUri }) => [resource(resourceUri, "text/plain", "Embedded resource content for testing."),
    text("Please process the embedded resource above.")],
  test_prompt_with_image: () => [image, text("Please analyze the image above.")],
};

function read(uri) {
  const number = /^test:\/\/template\/(.*)\/data$/.exec(uri)?.[1];
  if (number) return { uri, mimeType: "application/json", text: JSON.stringify({ id: number, templateTest: true, data: `Data for ID: ${number}` }) };
  if (uri === "test://static-binary") return { uri, mimeType: "image/png", blob: PNG };
  if (uri === "test://static-text" || uri === "test://watched-resource")
    return { uri, mimeType: "text/plain", text: "This is the content of the static text resource." };
  throw new types.McpError(-32002, "Resource not found");
}

// Return the entries of fixtures.json without their erlmcp-specific fields.
function listed(entries, key, known) {
  return Object.entries(entries).filter(([name]) => !known || name in known)
    .map(([name, { title, description, inputSchema, annotations, mimeType, arguments: args }]) => ({
      name, [key]: name, title, description, inputSchema, annotations, mimeType,
      arguments: args && (Array.isArray(args) ? args : Object.entries(args).map(([arg, more]) => ({ name: arg, ...more }))) }));
}

function make() {
  const server = new Server({ name: "conforming", version: "1" }, { capabilities: {
    tools: { listChanged: true }, resources: { subscribe: true, listChanged: true }, prompts: { listChanged: true }, logging: {}, completions: {} } });
  const on = (schema, answer) => server.setRequestHandler(schema, answer);
  on(types.ListToolsRequestSchema, () => ({ tools: [...listed(fixtures.tools, "name", tools),
    { name: "test_error_handling", description: "Fails.", inputSchema: { type: "object" } }] }));
  on(types.CallToolRequestSchema, async ({ params }, extra) => {
    if (params.name === "test_error_handling")
      return { content: [text("This tool intentionally returns an error for testing")], isError: true };
    if (!(params.name in tools)) throw new types.McpError(types.ErrorCode.InvalidParams, "Unknown tool");
    return { content: await tools[params.name](server, params.arguments ?? {}, extra) };
  });
  on(types.ListPromptsRequestSchema, () => ({ prompts: listed(fixtures.prompts, "name", prompts) }));
  on(types.GetPromptRequestSchema, ({ params }) => ({
    messages: prompts[params.name](params.arguments ?? {}).map((content) => ({ role: "user", content })) }));
  on(types.ListResourcesRequestSchema, () => ({ resources: listed(fixtures.resources, "uri") }));
  on(types.ListResourceTemplatesRequestSchema, () => ({ resourceTemplates: listed(fixtures.resourceTemplates, "uriTemplate") }));
  on(types.ReadResourceRequestSchema, ({ params }) => ({ contents: [read(params.uri)] }));
  for (const schema of [types.SubscribeRequestSchema, types.UnsubscribeRequestSchema, types.SetLevelRequestSchema]) on(schema, () => ({}));
  on(types.CompleteRequestSchema, () => ({ completion: { values: [], total: 0, hasMore: false } }));
  return server;
}

// Each of these tools requests the inputs that it names, in one round.
const elicitName = inputRequired.elicit({ message: "Who are you?", requestedSchema: object({ name: { type: "string" } }, ["name"]) });
const sample = inputRequired.createMessage({ messages: [{ role: "user", content: text("Greet me.") }], maxTokens: 50 });
const sessionlessTools = {
  test_input_required_result_elicitation: { user_name: elicitName },
  test_input_required_result_multiple_inputs: { user_name: elicitName, greeting: sample, client_roots: inputRequired.listRoots() },
};

function makeSessionless() {
  const server = new McpServer({ name: "conforming", version: "1" });
  server.registerTool("test_simple_text", { description: "Returns text." }, () => ({ content: tools.test_simple_text() }));
  for (const [name, inputRequests] of Object.entries(sessionlessTools)) {
    server.registerTool(name, { description: "Requests input." }, ({ mcpReq: { inputResponses } }) =>
      Object.keys(inputRequests).every((key) => inputResponses?.[key])
        ? { content: [text(`Hello, ${acceptedContent(inputResponses, "user_name")?.name}`)] }
        : inputRequired({ inputRequests, requestState: "asked" }));
  }
  return server;
}

async function serveSessionless(handler, request, response) {
  const { method, headers, url } = request;
  const body = Buffer.concat(await Array.fromAsync(request));
  const result = await handler.fetch(new Request(`http://localhost${url}`, { method, headers, body }));
  response.writeHead(result.status, Object.fromEntries(result.headers));
  for await (const part of result.body ?? []) response.write(part);
  response.end();
}

if (process.argv[2] === "stdio") {
  serveStdio(({ era }) => era === "modern" ? makeSessionless() : make());
} else {
  const sessions = new Map();
  const sessionless = createMcpHandler(makeSessionless, { legacy: "reject" });
  createServer(async (request, response) => {
    if (request.headers["mcp-protocol-version"] === "2026-07-28") return serveSessionless(sessionless, request, response);
    let transport = sessions.get(request.headers["mcp-session-id"]);
    if (!transport) {
      transport = new StreamableHTTPServerTransport({ sessionIdGenerator: randomUUID,
        onsessioninitialized: (id) => sessions.set(id, transport), enableDnsRebindingProtection: true,
        allowedHosts: [`localhost:${process.argv[2]}`, `127.0.0.1:${process.argv[2]}`] });
      await make().connect(transport);
    }
    await transport.handleRequest(request, response);
  }).listen(Number(process.argv[2]), "127.0.0.1");
}
