// Drives hive with the official TypeScript SDK. Arguments: `http URL TOKEN` or `stdio COMMAND...`.
const assert = require("node:assert/strict");
const { Client } = require("@modelcontextprotocol/sdk/client/index.js");
const { StdioClientTransport } = require("@modelcontextprotocol/sdk/client/stdio.js");
const { StreamableHTTPClientTransport } = require("@modelcontextprotocol/sdk/client/streamableHttp.js");

async function main(kind, target, ...args) {
  const requestInit = { headers: { Authorization: `Bearer ${args[0]}` } };
  const client = new Client({ name: "test", version: "1" });
  await client.connect(
    kind === "http"
      ? new StreamableHTTPClientTransport(new URL(target), { requestInit })
      : new StdioClientTransport({ command: target, args }),
  );
  const { tools } = await client.listTools(); // also compiles the output schemas
  // On a busy machine, that outlasts the idle timeout. Let the pool notice a closed connection.
  await new Promise((resolve) => setTimeout(resolve, 100));
  const call = (name, values) => client.callTool({ name, arguments: values });
  const { id } = (await call("memory_store", { content: "Wombats dig 🕳" })).structuredContent;
  const [hit] = (await call("memory_recall", { context: "wombats" })).structuredContent.hits;
  assert.deepEqual([hit.id, hit.text, hit.org_name], [id, "Wombats dig 🕳", "home"]);
  const misspelt = await call("memory_delete", { id, dryrun: true });
  assert.ok(misspelt.isError && misspelt.content[0].text.includes("dryrun"));
  assert.equal((await call("memory_delete", { id })).structuredContent.forgets.length, 1);
  await client.close();
  console.log(tools.length);
}

main(...process.argv.slice(2));
