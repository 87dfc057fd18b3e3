// Calls hive's HTTP API with types generated from the node's OpenAPI document.
// Run it: npm install && HIVE_URL=http://127.0.0.1:7480 HIVE_TOKEN=$(hive token create) npm start

import createClient from "openapi-fetch";
import type { paths } from "./hive.js";

const hive = createClient<paths>({
  baseUrl: process.env.HIVE_URL,
  headers: { Authorization: `Bearer ${process.env.HIVE_TOKEN}` },
});

/** The result of a call that succeeded. */
function must<T>(answer: { data?: T; error?: { detail: string; hint: string } }): T {
  if (answer.data === undefined) throw new Error(`${answer.error?.detail}: ${answer.error?.hint}`);
  return answer.data;
}

const tags = ["typescript-example"];
for (const text of ["Pump seven was replaced in May", "Gate three is shut"]) {
  must(await hive.POST("/v1/remember", { body: { text, tags, metadata: { hall: 2 } } }));
}

const question = { text: "which pump is new?", tags, where: { hall: { $gte: 2 } } };
const [best] = must(await hive.POST("/v1/recall", { body: question })).hits;
console.log(`${best.text} (${best.author_name}, ${new Date(best.admitted_at_ms).toISOString()})`);

const ids: string[] = [];
let cursor: string = "";
do {
  const page = must(await hive.POST("/v1/list", { body: { tags, count: 1, cursor } }));
  ids.push(...page.memories.map((memory) => memory.id));
  cursor = page.cursor;
} while (cursor);

must(await hive.POST("/v1/forget", { body: { ids } }));
console.log(`Forgot ${ids.length} memories.`);
