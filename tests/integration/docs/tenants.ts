/**
 * This script (`deno task suite tenants`) runs docs/example/tenants.ts against three servers, and
 * kills the coordinator of its queue with SIGKILL while all tenants have jobs.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { startServers } from "../../../tools/bench/job_queues.ts";
import { eventually, ROOT, withHarness } from "../../../tools/harness/harness.ts";

const QUEUE = "sync";
const COMPLETED_BEFORE_KILL = 2_000;
const TIMEOUT_MS = 600_000;

await withHarness(async (harness) => {
  const { servers, bootstrap, pids, client } = await startServers(harness);
  const queue = client.queue(QUEUE);
  await queue.counts();
  await servers.waitForSize(3, 3);
  await servers.cluster.leadersSettled();
  console.log("three servers are running");

  const program = join(ROOT, "docs", "example", "tenants.ts");
  const importMap = harness.temporaryPath("imports.json");
  const config = join(ROOT, "deno.json");
  const trilog = import.meta.resolve("../../../lib/client/mod.ts");
  const { imports } = JSON.parse(Deno.readTextFileSync(config));
  Deno.writeTextFileSync(importMap, JSON.stringify({ imports: { ...imports, trilog } }));
  const flags = [
    "--quiet",
    "-A",
    "--no-check",
    "--no-lock",
    "--config",
    config,
    "--import-map",
    importMap,
  ];
  const command = [Deno.execPath(), "run", ...flags, program];
  const example = harness.startCommand("env", `TRILOG_BOOTSTRAP=${bootstrap}`, ...command);
  await example.line("stdout", /has added/, { timeoutMs: TIMEOUT_MS });
  console.log(example.lines("stdout")[0]);

  const isBusy = async () => (await queue.counts()).completed >= COMPLETED_BEFORE_KILL;
  await eventually("the first jobs", isBusy, TIMEOUT_MS);
  const { homes, brokers } = await servers.cluster.status();
  const { leader } = homes.find(({ partition }) => partition === coordinatorPartitionOf(QUEUE))!;
  const { address } = brokers.find(({ id }) => id === leader)!;
  const { completed, ready } = await queue.counts();
  assert(ready > 0, "the jobs have ended before the kill");
  Deno.kill(pids[servers.addresses.indexOf(address)], "SIGKILL");
  console.log(`kill -9 of the coordinator ${address}, after ${completed} jobs. It stays down`);

  const status = await example.status(TIMEOUT_MS);
  console.log(example.lines("stdout").slice(1).join("\n"));
  assertEquals(status, 0, example.text("stderr"));
});
