/**
 * These tests run two relays on PostgreSQL and on SQLite, and kill them at every step. One also runs
 * the program for PostgreSQL of docs/jobs/database.md.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { type Harness, skippedIf } from "../../../tools/harness/harness.ts";
import { clientArchive, runOk, startIn } from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { findPostgres } from "../bridges/postgres.ts";
import { addProgram, projectWith } from "../bridges/project.ts";
import { startServer } from "../../../tools/harness/one_server.ts";
import { partsOf, readPage } from "../../../tools/harness/manual_page.ts";

const [npm, node] = ["npm", "node"].map((name) => findProgram(name));
const startPostgres = findPostgres();
const KILL_POINTS = ["before DELETE FROM", "after DELETE FROM", "after SELECT CAST(id"];

async function checkRelays(
  harness: Harness,
  project: string,
  runtime: string[],
  database: string,
  bootstrap: string,
) {
  addProgram(project, "relay_program.js");
  const words = (role: string) => [...runtime, "relay_program.js", role, database, bootstrap];
  await runOk(harness, project, ...words("create"));
  // A relay moves at most 20 of the 300 rows before it dies, so each one reaches its kill point.
  const killInTurn = async (points: string[]) => {
    for (const point of points) {
      await startIn(harness, project, ...words("relay"), point).assertExitsWith(137, "");
    }
  };
  await Promise.all([KILL_POINTS, KILL_POINTS.toReversed()].map(killInTurn));
  const relays = [1, 2].map(() => startIn(harness, project, ...words("relay")));
  const { jobs, error } = JSON.parse(await runOk(harness, project, ...words("finish")));
  await Promise.all(relays.map((relay) => relay.kill()));
  const committed = [...Array(600).keys()].filter((number) => number % 4 !== 3);
  assertEquals(jobs.toSorted((a, b) => a - b), [...committed, 1000]);
  for (let key = 0; key < 5; key += 1) {
    const hasKey = (number) => number < 1000 && number % 5 === key;
    assertEquals(jobs.filter(hasKey), committed.filter(hasKey));
  }
  assertMatch(error, /option priority/);
}

skippedIf(!npm).test(
  "on SQLite, two relays that are killed add one job for each committed row",
  async (harness) => {
    const project = await projectWith(harness, npm!, "module", await clientArchive(harness));
    const deno = [Deno.execPath(), "run", "-A", "--no-lock"];
    await checkRelays(harness, project, deno, join(project, "app.db"), await startServer(harness));
  },
);

skippedIf(!npm || !node || !startPostgres).test(
  "on PostgreSQL, two relays that are killed add one job for each committed row",
  async (harness) => {
    const archive = await clientArchive(harness);
    const packages = [archive, `trilog@file:${archive}`, "pg@8.23.1", "tsx@4.23.16"];
    const [project, database, bootstrap] = await Promise.all([
      projectWith(harness, npm!, "module", ...packages),
      startPostgres!(harness),
      startServer(harness),
    ]);
    const [{ text }] = partsOf(readPage("docs/jobs/database.md"))
      .filter((part) => part.kind === "block" && "tested by" in part.annotations);
    // A restart of the database ends the idle connections of the pool in the same way.
    const disconnect = `const other = new pg.Client(process.env.DATABASE_URL);
      await other.connect();
      const removed = new Promise((resolve) => pool.once("remove", resolve));
      await other.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'idle'");
      await Promise.all([removed, other.end()]);\n`;
    const source = text.replace("127.0.0.1:9001", bootstrap).replace(
      "const relay",
      `${disconnect}$&`,
    );
    Deno.writeTextFileSync(join(project, "page.mts"), source);
    const program = [node!, "--import", "tsx", "page.mts"];
    await runOk(harness, project, "env", `DATABASE_URL=${database}`, ...program);
    const printed = await harness.runOk(["consume", "mail", "--bootstrap", bootstrap]);
    assertEquals(printed, '{"to":"ann@example.com"}\n');
    await checkRelays(harness, project, [node!], database, bootstrap);
  },
);
