// The command: prints one line of JSON for each file. README.md describes it.

import { readFileSync } from "node:fs";
import { isBundle, verifyBundle } from "./bundle.mjs";
import { verifyCertificate } from "./certificate.mjs";
import { expect, Malformed } from "./encoding.mjs";
import { escapeNonAscii } from "./json.mjs";

const USAGE = `usage: node verify.mjs FILE ID [FILE ID ...]
ID is the federation id that you trust, in 64 hexadecimal digits.`;

function verifyFile(path, federation) {
  try {
    const file = readFileSync(path);
    const isOtherFormat = !isBundle(file) && file.toString("latin1", 0, 5) === "HIVE ";
    expect(!isOtherFormat, "unsupported format: only version 1 bundles and erasure certificates are verified");
    const verify = isBundle(file) ? verifyBundle : verifyCertificate;
    return verify(file, federation, BigInt(Date.now()));
  } catch (error) {
    if (error instanceof Malformed) return { is_malformed: true, problems: [error.message] };
    if (error.syscall) return { is_unreadable: true, problems: [error.message] };
    throw error;
  }
}

const args = process.argv.slice(2);
const jobs = [];
while (args.length > 0) jobs.push(args.splice(0, 2));
if (jobs.length === 0 || !jobs.every(([, id = ""]) => /^[0-9a-f]{64}$/i.test(id))) {
  console.error(USAGE);
  process.exit(2);
}
for (const [path, id] of jobs) {
  const result = verifyFile(path, id.toLowerCase());
  console.log(escapeNonAscii(JSON.stringify({ file: path, ...result })));
  if (!(result.is_complete ?? result.is_valid)) process.exitCode = 1;
}
