// Official SDK client for skills. Usage: skills.mjs URL [VERSION], where VERSION is a sessionless protocol version.
// Reads every file of every skill, verifies it against the skill's listing and prints it.
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { SkillsClient } from "@modelcontextprotocol/client/ext/skills";

const [url, pin] = process.argv.slice(2);
const client = new Client({ name: "test-skills", version: "1" },
  { capabilities: {}, versionNegotiation: { mode: pin ? { pin } : "legacy" } });
await client.connect(new StreamableHTTPClientTransport(new URL(url)));
const skills = new SkillsClient(client);
for (const { uri } of (await skills.list()).skills) {
  const { skill } = await skills.get(uri);
  const files = {};
  for (const resource of skill.resources) files[resource.uri] = (await skills.read(skill, resource.uri)).text;
  console.log(JSON.stringify({ name: skill.frontmatter.name, files }));
}
await client.close();
