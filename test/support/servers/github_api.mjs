// Imitates GitHub's API inside a server that is started with `node --import`, so that no request
// leaves the process. It appends the method and the normalized URL of each request to $API_LOG.
import { appendFileSync } from "node:fs";

const link = { sha: "1", url: "u", html_url: "u", node_id: "n" };
const person = { name: "n", email: "e", date: "d" };
const commit = { ...link, author: person, committer: person, message: "m", tree: link, parents: [] };

function respond(method, path) {
  if (path.includes("/git/refs")) return { ...link, ref: "r", object: { ...link, type: "commit" } };
  if (path.endsWith("/git/trees")) return { ...link, tree: [], truncated: false };
  if (path.endsWith("/git/commits")) return commit;
  return method === "PUT" ? { content: null, commit } : [];
}

globalThis.fetch = async (...args) => {
  const { method, url } = new Request(...args);
  appendFileSync(process.env.API_LOG, `${method} ${url}\n`);
  return Response.json(respond(method, new URL(url).pathname));
};
