// Calls hive's HTTP API with types generated from the node's OpenAPI document.
// Run it: npm install && HIVE_URL=http://127.0.0.1:7480 HIVE_TOKEN=$(hive token create) npm start

import createClient from "openapi-fetch";
import type { paths } from "./hive.js";

const hive = createClient<paths>({
  baseUrl: process.env.HIVE_URL,
  headers: { Authorization: `Bearer ${process.env.HIVE_TOKEN}` },
});

const stored = await hive.POST("/v1/remember", {
  body: { text: "Pump seven was replaced in May", key: "pumps/7", metadata: { hall: 2 } },
});
if (stored.error) throw new Error(`${stored.error.detail}: ${stored.error.hint}`);

const found = await hive.POST("/v1/recall", {
  body: { text: "which pump is new?", where: { hall: { $gte: 2 } } },
});
if (found.error) throw new Error(`${found.error.detail}: ${found.error.hint}`);
for (const hit of found.data.hits) {
  console.log(`${hit.text} (${hit.author_name} of ${hit.org_name})`);
}
