/**
 * These tests run a sample of the crash points, disk errors and flipped bytes. `deno task
 * nightly crashpoints` runs all of them.
 */

import { assert } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { brokerScript, windowsBrokerScript } from "./broker_script.ts";
import { nodeScript, windowsNodeScript } from "./node_script.ts";
import { corruptOne, prepare } from "./corruption.ts";
import { CRASH_KINDS, errorPlansOf, type Script, sweepError, sweepOne } from "./sweep.ts";

/** Crashes a script at operations from each stage, with crash modes chosen by the seed. */
async function sample(script: Script, seed: number, each: number): Promise<void> {
  const random = new Prng(seed);
  const operations = await script.record();
  for (const stage of script.stages) {
    const points = operations.flatMap((made, at) => made.stage === stage ? [at + 1] : []);
    for (let count = 0; count < each; count += 1) {
      await sweepOne(script, operations, random.pick(points), random.pick(CRASH_KINDS));
    }
  }
}

Deno.test("a node crashes at sampled disk operations: nothing acknowledged is lost", async () => {
  await sample(nodeScript, 1, 1);
});

Deno.test("a broker crashes at sampled disk operations: no acknowledged message is lost", async () => {
  await sample(brokerScript, 2, 2);
});

Deno.test("under Windows's rules, a node and a broker crash at sampled operations and lose nothing", async () => {
  await sample(windowsNodeScript, 5, 1);
  await sample(windowsBrokerScript, 6, 1);
});

Deno.test("under Windows's rules, a quarantine that a power loss interrupts is completed", async () => {
  const operations = await windowsNodeScript.record();
  const moved = operations.findIndex(({ operation, path }) =>
    operation === "rename" && /^set-aside-\d+\/groups$/.test(path)
  );
  assert(moved >= 0);
  await sweepOne(windowsNodeScript, operations, moved + 2, "lost");
});

Deno.test("a segment whose name was only in the cache of a killed process is kept by its next start", async () => {
  const operations = await nodeScript.record();
  const renamed = operations.findIndex(({ operation, path }) =>
    operation === "rename" && path.endsWith(".segment") && !path.includes("/00000001-")
  );
  await sweepOne(nodeScript, operations, renamed + 1, "kill");
});

/**
 * Runs a random sample of a script's disk errors and crashes, plus all those at the operations that
 * match `chosen`.
 */
async function sampleErrors(script: Script, seed: number, chosen: RegExp): Promise<void> {
  const attempts = await script.attempts();
  const plans = errorPlansOf(attempts);
  const random = new Prng(seed);
  const drawn = Array.from({ length: 6 }, () => random.pick(plans));
  const always = plans.filter(({ at, error }) => {
    const { stage, operation, path } = attempts[at - 1];
    return chosen.test(`${stage}: ${error}: ${operation} ${path}`);
  });
  assert(always.length > 0, "the operations are there");
  for (const plan of [...drawn, ...always]) await sweepError(script, attempts, plan);
}

Deno.test("a node's disk fails at sampled operations before a crash: nothing acknowledged is lost", async () => {
  // The name of a new segment is not durable, and a vote follows.
  await sampleErrors(nodeScript, 3, /^append and roll: no descriptor: sync_directory groups/);
});

Deno.test("a broker's disk fails at sampled operations before a crash: no acknowledged message is lost", async () => {
  // A journal file exists, but its name is not durable.
  await sampleErrors(brokerScript, 4, /: no descriptor: sync_directory journal$/);
});

Deno.test("a flipped byte in one of three directories is detected and repaired from the others", async () => {
  const prepared = await prepare();
  for (const { path, sizeBytes } of prepared.files) {
    await corruptOne(prepared, path, Math.floor(sizeBytes / 3));
  }
});
