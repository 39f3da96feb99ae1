/** These tests check that several jobs with ids are appended together, on a virtual cluster. */

import { assertEquals } from "@std/assert";
import { type EncodedJob, encodeJob } from "../../../lib/queue/client/enqueue.ts";
import { enqueueBatch } from "../../../lib/queue/client/enqueue_batch.ts";
import { identityOf } from "../../../lib/queue/client/job_ids.ts";
import { World } from "../../cli/backup/world.ts";

function jobsOf(...ids: string[]): EncodedJob[] {
  return ids.map((id) => encodeJob(id, { id }, 0));
}

/** Returns each job's offset, followed by `!` for a duplicate, or the code of its error. */
async function send({ client }: World, jobs: readonly EncodedJob[]): Promise<string> {
  const requestId = client.newRequestId();
  const results = await enqueueBatch(client, "mail", jobs, {
    identityOf: (index) => identityOf(`${requestId} ${index}`),
    deadlineMs: 30_000,
  });
  return results.map((result) =>
    result instanceof Error ? result.code : `${result.offset}${result.duplicate ? "!" : ""}`
  ).join(" ");
}

async function start(): Promise<World> {
  const world = await World.start(2);
  await world.createTopic("mail");
  assertEquals(await world.settle(send(world, jobsOf("a"))), "0");
  return world;
}

Deno.test("enqueueBatch: jobs with ids share one write, and keep their order in a failover", async () => {
  const world = await start();
  for (let round = 0; round < 6; round += 1) {
    await world.cluster.until("a leader", () => world.leaderOf("mail") !== null);
    const { machine, served: { replica: { store } } } = world.leaderOf("mail")!;
    const lastIndex = store.lastIndex();
    const sent = send(world, jobsOf(`b${round}`, "a", `c${round}`, `b${round}`, `d${round}`));
    await world.cluster.until("a proposal", () => store.lastIndex() > lastIndex);
    assertEquals(store.lastIndex(), lastIndex + 5);
    await world.cluster.run(round * 0.5);
    machine.stop("kill");
    const next = 3 * round + 1;
    assertEquals(await world.settle(sent), `${next} 0! ${next + 1} ${next}! ${next + 2}`);
    machine.start();
    await world.cluster.run(500);
  }
});

Deno.test("enqueueBatch: the jobs before a refused one are stored, and none after it", async () => {
  const world = await start();
  const [b, c, d, e] = jobsOf("b", "c", "d", "e");
  assertEquals(
    await world.settle(send(world, [b, c, { ...d, uniqueForMs: 2 ** 52 }, e])),
    "1 2 invalid_argument invalid_argument",
  );
  assertEquals(await world.settle(send(world, [d, e, b])), "3 4 1!");
});
