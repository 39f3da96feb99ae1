/** A real server keeps its internal logs short, and its history loses nothing through their checkpoints. */

import { assert, assertEquals } from "@std/assert";
import { Client } from "../../../lib/client/mod.ts";
import { freeAddress, processes } from "../../../tools/harness/harness.ts";
import { internalLogBytes } from "../../../tools/bench/restart/internal_logs.ts";
import { awaitHistory } from "../../coordinator/jobs/history/stored_history.ts";

const STEP = "x".repeat(50_000);
/** The steps of one round take 15 MB of a coordinator's log. */
const JOBS = 300;

processes.test("internal logs stay short, and a kill and a stop keep the history's details", async (harness) => {
  const [data, address] = [harness.temporaryDirectory(), freeAddress()];
  const start = async () => {
    const server = harness.start("server", "--data", data, "--listen", address);
    await server.line("stderr", /registered/);
    return server;
  };
  let server = await start();
  const client = await Client.connect({ bootstrap: [address], timeoutMs: 60_000 });
  harness.defer(() => client.close());
  const queue = client.workflow("q", { version: 1, backoffMs: 1 });
  const sizes: number[] = [];
  for (const end of [() => server.kill(), () => server.terminate()]) {
    const worker = queue.process(async (job) => {
      await job.step("large", () => STEP);
      if (job.attempt === 1) throw new Error("the first attempt fails");
    }, { concurrency: 10, onError() {} });
    for (let count = 0; count < JOBS; count += 30) {
      const jobs = await queue.addMany(Array.from({ length: 30 }, () => ({ data: count })));
      await Promise.all(jobs.map((job) => job.result()));
    }
    await worker.stop();
    await end();
    sizes.push(internalLogBytes(data));
    server = await start();
  }
  assert(sizes[1] < JOBS * STEP.length, `the internal logs had ${sizes} bytes`);
  const isComplete = ({ entries }) =>
    new Set(entries.map(({ summary }) => summary.offset)).size === 2 * JOBS;
  const { entries, gaps } = await awaitHistory(client, isComplete);
  assertEquals(gaps, []);
  for (const { details } of entries) {
    assertEquals([details.errors.length, details.steps.map(({ name }) => name)], [1, ["large"]]);
  }
});
