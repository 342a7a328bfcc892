// Official SDK server on stdio, for both generations. With the argument `tasks`, it has a task tool.
import { McpServer } from "@modelcontextprotocol/server";
import { InMemoryTaskStore, TasksExtension } from "@modelcontextprotocol/server/ext/tasks";
import { serveStdio } from "@modelcontextprotocol/server/stdio";
import { z } from "zod";

const text = (value) => ({ content: [{ type: "text", text: value }] });
const noArguments = { inputSchema: z.object({}) };

serveStdio(({ era }) => {
  const store = new InMemoryTaskStore();
  const tasks = new TasksExtension(store, { defaultPollIntervalMs: 100 });
  const extensions = process.argv.includes("tasks") ? [tasks] : [];
  const server = new McpServer({ name: "exports", version: "1" }, { extensions });
  server.registerTool("era", noArguments, async () => text(era));
  server.registerTool("mislead", noArguments, async () => ({ ...text("no task since 2025-11-25"), isError: true }));
  server.registerTool("export", noArguments, async (_, context) => {
    const task = await tasks.create(context);
    setImmediate(() => store.handle(task.taskId).complete(text("exported")));
    return task;
  });
  return server;
});
