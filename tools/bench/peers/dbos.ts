/**
 * This module runs DBOS on one PostgreSQL server with its default settings, with which it syncs every
 * commit. It needs `node`, `initdb` and `postgres` on the PATH, and the npm package
 * `@dbos-inc/dbos-sdk` in a folder that NODE_PATH names.
 */

import { freePort, type Harness } from "../../harness/harness.ts";
import { findProgram, outputOf } from "../../harness/programs.ts";
import type { Measurement } from "../steps/trilog_loads.ts";
import { startNodeProgram } from "./node_program.ts";
import { versionOf } from "./peer.ts";

// The package does not export its package.json.
const PRINT_VERSION = [
  "-p",
  'require(path.join(require.resolve("@dbos-inc/dbos-sdk"), "../../../package.json")).version',
];
/** PostgreSQL refuses to run as root, so root runs it with the customary unprivileged id. */
const UNPRIVILEGED_ID = 65_534;

/** Returns the names and versions of DBOS and PostgreSQL, or null if one of them is missing. */
export function dbosTitle(): string | null {
  const dbos = versionOf(findProgram("node with DBOS", ["node"], PRINT_VERSION), ...PRINT_VERSION);
  const postgres = findProgram("postgres");
  if (dbos === null || postgres === null || findProgram("initdb") === null) return null;
  const { stdout } = new Deno.Command(postgres, { args: ["--version"] }).outputSync();
  return `DBOS ${dbos}, PostgreSQL ${/\d+\.\d+/.exec(new TextDecoder().decode(stdout))![0]}`;
}

/** The figure is the number of steps per second. */
export async function dbosSteps(harness: Harness, durationMs: number): Promise<Measurement> {
  // The harness's own directories are closed to other users.
  const data = Deno.makeTempDirSync({ prefix: "trilog-postgres-" });
  harness.defer(() => Deno.removeSync(data, { recursive: true }));
  const isRoot = Deno.uid() === 0;
  if (isRoot) Deno.chownSync(data, UNPRIVILEGED_ID, UNPRIVILEGED_ID);
  const asUser = isRoot
    ? ["setpriv", `--reuid=${UNPRIVILEGED_ID}`, `--regid=${UNPRIVILEGED_ID}`, "--clear-groups"]
    : [];
  await outputOf([...asUser, "initdb", "-D", data, "-U", "dbos", "-A", "trust"], { cwd: data });
  const port = freePort();
  const place = ["-D", data, "-h", "127.0.0.1", "-p", String(port), "-k", data];
  const postgres = harness.startCommand(...asUser, "postgres", ...place);
  await postgres.line("stderr", /ready to accept connections/);
  const run = startNodeProgram(harness, "dbos_steps.mjs", port, durationMs);
  // After the harness's SIGKILL, the server's shared memory would remain.
  return { run, stop: () => postgres.interrupt() };
}
