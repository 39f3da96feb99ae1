/**
 * This script (`deno task suite relay`) runs the relay on PostgreSQL with each `query` function in
 * the table of docs/jobs/database.md. It installs the libraries in ~/.cache/trilog-relay.
 */

import { assertEquals } from "@std/assert";
import { emptyDirSync } from "@std/fs";
import { join } from "@std/path";
import { VERSION } from "../../../lib/base/version.ts";
import { withHarness } from "../../../tools/harness/harness.ts";
import { runOk } from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { findPostgres } from "../bridges/postgres.ts";
import { startServer } from "../../../tools/harness/one_server.ts";

const ROOT = join(import.meta.dirname!, "../../..");
const PROJECT = join(Deno.env.get("HOME")!, ".cache", "trilog-relay");
const PACKAGES = {
  "@prisma/adapter-pg": "7.10.1",
  "@prisma/client": "7.10.1",
  "drizzle-orm": "0.45.4",
  "knex": "3.3.0",
  "pg": "8.23.1",
  "postgres": "4.4.0",
  "prisma": "7.10.1",
};
const PRISMA_SCHEMA = `generator client {\n  provider = "prisma-client-js"\n}
datasource db {\n  provider = "postgresql"\n}\nmodel Order {\n  id Int @id\n}\n`;
/** Prisma would otherwise download its engine for migrations, and report its use. */
const OFFLINE = ["env", "PRISMA_SCHEMA_ENGINE_BINARY=/bin/true", "CHECKPOINT_DISABLE=1"];

const [npm, node] = ["npm", "node"].map((name) => findProgram(name));
const startPostgres = findPostgres();
if (!npm || !node || !startPostgres) throw new Error("Cannot run the suite: a program is missing");

const write = (name: string, text: string) => Deno.writeTextFileSync(join(PROJECT, name), text);
const page = Deno.readTextFileSync(join(ROOT, "docs/jobs/database.md"));
const functions = [...page.matchAll(/^\| (\S+) +\| `(\(text\) => .*)` +\|$/gm)];
assertEquals(functions.length, 4);

await withHarness(async (harness) => {
  const run = (...words: string[]) => runOk(harness, PROJECT, ...words);
  Deno.mkdirSync(PROJECT, { recursive: true });
  write("package.json", JSON.stringify({ private: true, type: "module", dependencies: PACKAGES }));
  await run(npm, "install", "--no-audit", "--no-fund", "--prefer-offline", "--ignore-scripts");
  write("schema.prisma", PRISMA_SCHEMA);
  await run(...OFFLINE, node, "node_modules/prisma/build/index.js", "generate");

  await runOk(harness, ROOT, Deno.execPath(), "task", "package");
  emptyDirSync(join(PROJECT, "node_modules/trilog"));
  const archive = join(ROOT, `dist/client/trilog-client-${VERSION}.tgz`);
  await run("tar", "-xzf", archive, "-C", "node_modules/trilog", "--strip-components", "1");

  const entries = functions.map(([, name, text]) => `"${name}": ${text}`).join(",\n");
  write("queries.js", `export default ({ prisma, db, knex, sql }) => ({\n${entries}\n});\n`);
  Deno.copyFileSync(join(import.meta.dirname!, "program.js"), join(PROJECT, "program.js"));
  const addresses = await Promise.all([startPostgres(harness), startServer(harness)]);
  console.log((await run(node, "program.js", ...addresses)).trimEnd());
});
