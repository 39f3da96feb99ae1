/** These tests run the commands of docs/recipes.md exactly as written. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { findProgram } from "../programs.ts";
import { eventually, type Harness, type RunningProcess } from "./harness.ts";
import type { QueueCluster } from "./queue_cluster.ts";
import { sharedCluster } from "./shared_cluster.ts";

const test = sharedCluster();
const setsid = findProgram("setsid");
const page = Deno.readTextFileSync(join(import.meta.dirname!, "../../docs/recipes.md"));

/** Returns the code blocks in a given language under a heading of the page. */
function blocks(heading: string, language = "sh"): string[] {
  const [, section] = page.split(`\n## ${heading}\n`);
  const fences = section.split("\n## ")[0].matchAll(/^```(\w*)\n(.*?)^```/gms);
  return [...fences].filter(([, name]) => name === language).map(([, , text]) => text);
}

/**
 * Creates a directory in which `trilog` is this build, and returns functions that run scripts
 * there.
 */
function shellOf(harness: Harness, cluster: QueueCluster) {
  const directory = harness.temporaryDirectory();
  Deno.symlinkSync(harness.binary, join(directory, "trilog"));
  const setup = 'cd "$0" && export PATH="$0:$PATH" TRILOG_BOOTSTRAP="$1"\n';
  const start = (script: string): RunningProcess =>
    // Use a new session, so that a signal to the process group stops the loop and its children.
    harness.startCommand(setsid!, "bash", "-c", setup + script, directory, cluster.bootstrap);
  const run = async (script: string) => {
    const process = start(script);
    assertEquals(await process.status(), 0, process.text("stderr"));
    return process.text("stdout");
  };
  const linesOf = (name: string) => {
    try {
      return Deno.readTextFileSync(join(directory, name)).split("\n").slice(0, -1);
    } catch {
      return [];
    }
  };
  return { directory, start, run, linesOf };
}

test("workers and the cron job take each job once", async ({ harness, cluster }) => {
  if (setsid === null) return;
  const { start, run, linesOf } = shellOf(harness, cluster);
  const [setup, worker, batch] = blocks("Workers in a shell");
  await run(setup);
  const jobs = Array.from({ length: 10 }, (_, at) => `job ${at + 1}`).sort();
  const workers = [start(worker), start(worker)];
  await eventually("all jobs to be done", () => linesOf("finished").length >= 10);
  for (const { pid } of workers) await run(`kill -TERM -- -${pid}`);
  for (const worker of workers) await worker.status();
  assertEquals(linesOf("finished").sort(), jobs);
  await run(batch);
  assertEquals(linesOf("indexed").sort(), jobs);
  if (findProgram("flock") === null) return;
  const [cron] = blocks("Cron", "");
  await run(cron.replace(/^(\S+ +){5}/, ""));
  assertEquals(linesOf("report.txt").length, 10);
});

test("jq reads and writes messages", async ({ harness, cluster, topic, group }) => {
  if (setsid === null || findProgram("jq") === null) return;
  const { directory, run } = shellOf(harness, cluster);
  const orders = [["ann", 12.5], ["bob", 3], ["ann", 7]];
  const text = orders.map(([customer, total]) => JSON.stringify({ customer, total })).join("\n");
  Deno.writeTextFileSync(join(directory, "orders.json"), text);
  await cluster.createTopic(topic);
  await cluster.runOk(["consume", topic, "--group", group]);
  const [commands] = blocks("jq");
  const printed = await run(commands.replace("describe report", `describe ${group}`));
  assertStringIncludes(printed, "\n22.5\n12.5\n7\n0\n");
});
