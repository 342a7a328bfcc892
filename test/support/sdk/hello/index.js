#!/usr/bin/env node
// An MCP server with one tool, which returns its user ID, host name and call count.
"use strict";

const os = require("node:os");
const readline = require("node:readline");

let calls = 0;
const known = {
  initialize: params => ({
    protocolVersion: params.protocolVersion,
    capabilities: { tools: {} },
    serverInfo: { name: "hello", version: "1.0.0" },
  }),
  "tools/list": () => ({
    tools: [{ name: "hello", inputSchema: { type: "object" }, annotations: { readOnlyHint: true } }],
  }),
  "tools/call": () => ({
    content: [{ type: "text", text: `user ${os.userInfo().uid} at ${os.hostname()}, call ${++calls}` }],
  }),
};

readline.createInterface({ input: process.stdin }).on("line", line => {
  const { id, method, params } = JSON.parse(line);
  if (id === undefined) return;
  const end = known[method]
    ? { result: known[method](params) }
    : { error: { code: -32601, message: "Method not found" } };
  console.log(JSON.stringify({ jsonrpc: "2.0", id, ...end }));
});
