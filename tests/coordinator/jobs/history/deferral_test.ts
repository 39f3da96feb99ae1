/** These tests check that a history defers its entries only while no reader could notice. */

import { assert, assertEquals } from "@std/assert";
import { ONE_SERVER, World } from "../../../support/backup_world.ts";
import { TrilogError } from "../../../../lib/base/errors.ts";
import { deleteBefore } from "../../../../lib/broker/retention/retention.ts";
import { fetchMethod } from "../../../../lib/protocol/mod.ts";
import { leaderOf } from "../../workflows/backup_world.ts";
import { scenario } from "../results/scenario.ts";
import { storedHistory } from "./stored_history.ts";

const MIB = 2 ** 20;

/** Returns what a history has of each job, and the reasons of its gaps. */
async function contentOf(client) {
  const { entries, gaps } = await storedHistory(client);
  const kept = entries.map(({ summary }) => `${summary.input} ${summary.details}`);
  return [...kept, ...gaps.map(({ reason }) => reason)];
}
const complete = (count: number) => Array(count).fill("kept kept");

/** `run` finishes jobs one after the other, and `uncopied` counts the results without an entry. */
function deferring(test, options = ONE_SERVER) {
  return scenario(
    async (context) => {
      const { world, client, wait } = context;
      const queue = client.workflow("q", { version: 1 });
      const worker = queue.process((job) => job.step("a", () => 1), { stopOnSignal: false });
      await worker.ready;
      const run = async (count: number, pauseMs = 300) => {
        for (let at = 0; at < count; at += 1) {
          await (await queue.add(at)).result();
          await wait(pauseMs);
        }
      };
      const uncopied = () => leaderOf(world, "q").machine.results.of("q").uncopied().length;
      const historyLeader = () =>
        world.cluster.deployment.brokers.find(({ broker, running }) =>
          running && broker.servedReplica("q.history", 0)?.replica.isLeader
        );
      await test({ ...context, queue, worker, run, uncopied, historyLeader });
    },
    undefined,
    options,
  );
}

Deno.test("entries that nobody reads share a pass, and wait at most 15 seconds", () =>
  deferring(async ({ run, uncopied, wait }) => {
    await run(10);
    assertEquals(uncopied(), 9);
    await wait(13_000);
    assertEquals(uncopied(), 0);
    await run(70, 0);
    await wait(500);
    assert(uncopied() < 64);
  }));

const READS = {
  "a consumer": async ({ client }) => (await storedHistory(client)).entries.length,
  "an offset": ({ client }) => client.offset("q.history", 0, "latest"),
  "a search": async ({ queue, uncopied }) => (await queue.search({})).jobs.length - uncopied(),
};
for (const [name, read] of Object.entries(READS)) {
  Deno.test(`${name} finds every deferred entry at once`, () =>
    deferring(async (context) => {
      for (const count of [5, 10]) {
        await context.run(5);
        assert(context.uncopied() > 0);
        assertEquals(await read(context), count);
      }
    }));
}

Deno.test("a reader at the end of a history gets each entry within 300 ms", () =>
  deferring(async ({ client, run }) => {
    await run(3);
    const reader = client.reader("q.history", 0, { from: 0 });
    let seen = 0;
    void (async () => {
      for await (const _ of reader) if (++seen === 8) break;
    })();
    for (let count = 4; count <= 8; count += 1) {
      await run(1);
      assertEquals(seen, count);
    }
  }));

Deno.test("a new leader of the history's partition fetches what its predecessor has permitted", () =>
  deferring(
    async ({ client, run, uncopied, historyLeader, wait }) => {
      await run(5);
      const before = historyLeader();
      const { replica } = before.broker.servedReplica("q.history", 0);
      await replica.transferLeadership(
        replica.raft.membership.voters.find((id) =>
          id !== before.broker.process.directory.replicaId
        ),
      );
      await wait(1_000);
      assert(historyLeader() !== before && uncopied() === 4);
      assertEquals(await client.offset("q.history", 0, "latest"), 5);
    },
    {},
  ));

Deno.test("a history that is switched off first gets its deferred entries", () =>
  deferring(async ({ client, run }) => {
    await run(5);
    await client.jobs("q").configure({ history: null });
    assertEquals((await storedHistory(client)).entries.length, 5);
  }));

Deno.test("nothing is deferred if a limit of the queue's topic could delete an input", () =>
  deferring(async ({ client, run, uncopied, wait }) => {
    await client.alterTopic("q", { retentionMs: 86_400_000 });
    await wait(5_000);
    await run(3);
    assertEquals(uncopied(), 0);
  }));

Deno.test("a backup has the deferred entries", async () => {
  const source = await World.start(1, ONE_SERVER);
  const queue = source.client.workflow("q", { version: 1 });
  queue.process(() => 1, { stopOnSignal: false });
  for (let at = 0; at < 4; at += 1) {
    await source.settle(queue.add(at).then((job) => job.result()));
    await source.cluster.run(300);
  }
  assertEquals(leaderOf(source, "q").machine.results.of("q").uncopied().length, 3);
  const file = await source.backUp();
  const target = await World.start(2, ONE_SERVER);
  await target.restore(file);
  assertEquals((await target.settle(storedHistory(target.client))).entries.length, 4);
});

const OUTAGE_MS = 660_000;
const OUTAGES = {
  "a clean stop": async (world, machines) => {
    await world.settle(world.cluster.deployment.brokers[0].stopGracefully());
    await OUTAGES["a crash"](world, machines);
  },
  "a crash": async (world, machines) => {
    for (const machine of machines) machine.keepDown("kill");
    await world.cluster.run(OUTAGE_MS);
    for (const machine of machines) machine.bringBack();
  },
  "a suspension": (world) => world.cluster.deployment.scheduler.skip(OUTAGE_MS),
};
for (const [name, interrupt] of Object.entries(OUTAGES)) {
  Deno.test(`deferred results do not expire in the outage after ${name}`, async () => {
    const world = await World.start(1, ONE_SERVER);
    const { client, cluster } = world;
    const queue = client.workflow("q", { version: 1, keepResultsMs: 600_000 });
    const worker = queue.process(() => 1, { stopOnSignal: false });
    for (let at = 0; at < 4; at += 1) {
      await world.settle(queue.add(at).then((job) => job.result()));
      await cluster.run(300);
    }
    await world.settle(worker.stop());
    const results = () => leaderOf(world, "q").machine.results.of("q");
    assertEquals(results().uncopied().length, 3);
    await interrupt(world, [...cluster.deployment.brokers, ...cluster.deployment.managers]);
    await cluster.run(10_000);
    assertEquals(await world.settle(contentOf(client)), complete(4));
    await cluster.until("the results have expired", () => results().jobCount === 0);
  });
}

Deno.test("a fetch that waits for several entries gets them as soon as they exist", () =>
  deferring(async ({ client, run }) => {
    await run(1);
    const fetch = (offset: number, minBytes: number) => {
      const request = { offset, minBytes, maxBytes: MIB, maxWaitMs: 2_400, isolation: "committed" };
      return client.partitionRequest("q.history", 0, fetchMethod, request, { deadlineMs: 5_000 });
    };
    const entryBytes = (await fetch(0, 1)).batches[0].length;
    let endOffset = 0;
    const fetched = fetch(1, Math.floor(3.5 * entryBytes)).then((one) => endOffset = one.endOffset);
    await run(4);
    assertEquals(endOffset, 5);
    await fetched;
  }));

Deno.test("a request for the entries that has failed is repeated", () =>
  deferring(async ({ client, run, uncopied, historyLeader, wait }) => {
    await run(5);
    const { host } = historyLeader().broker.servedReplica("q.history", 0).deferredEntries;
    const { flush } = host;
    host.flush = () => Promise.reject(new TrilogError("unavailable", "Cannot flush: no link"));
    assertEquals(await client.offset("q.history", 0, "latest"), 1);
    host.flush = flush;
    await wait(500);
    assertEquals(uncopied(), 0);
  }));

Deno.test("deleting a history's topic leaves no gap for the jobs that have finished before", () =>
  deferring(async ({ world, client, worker, run, wait }) => {
    await run(5);
    await worker.stop();
    await client.deleteTopic("q.history");
    await wait(20_000);
    assertEquals(leaderOf(world, "q").machine.results.of("q").cursor.skippedJobs, 0);
  }));

Deno.test("deleting the messages of a queue leaves the inputs of deferred entries", () =>
  deferring(async ({ client, run, historyLeader }) => {
    await run(5);
    await deleteBefore(historyLeader().broker.servedReplica("q", 0), 5);
    assertEquals(await contentOf(client), complete(5));
  }));

Deno.test("a new retention time of a queue leaves the inputs of deferred entries", () =>
  deferring(
    async ({ client, run, wait }) => {
      await run(5);
      await client.alterTopic("q", { retentionMs: 1_000 });
      await wait(12_000);
      assertEquals(await client.offset("q", 0, "earliest"), 5);
      assertEquals(await contentOf(client), complete(5));
    },
    { ...ONE_SERVER, retentionEveryMs: 500 },
  ));

Deno.test("a disk that begins to refuse streams still takes the deferred entries", () =>
  deferring(
    async ({ client, run, historyLeader, wait }) => {
      await run(5);
      historyLeader().disk.fill(4 * MIB);
      await wait(20_000);
      assert(historyLeader().broker.servedReplica("q.history", 0).space.isShort());
      assertEquals(await contentOf(client), complete(5));
    },
    { ...ONE_SERVER, segmentBytes: MIB / 4, journalBytes: 0, diskMarginBytes: 4 * MIB },
  ));

Deno.test("the checkpoint of a follower does not wait for the end of a deferral", () =>
  deferring(
    async ({ world, run, uncopied, wait }) => {
      await run(5);
      const { replica } = world.cluster.deployment.coordinatorsOf("q")
        .find(({ replica }) => !replica.isLeader);
      replica.checkpoints.rollForCheckpoint();
      await wait(500);
      assertEquals([uncopied(), replica.checkpoints.isUnfinished], [0, false]);
    },
    {},
  ));

Deno.test("the reads of an ordinary topic ask no coordinator, and inspect it once in a term", () =>
  deferring(async ({ client, historyLeader, wait }) => {
    await client.createTopic("plain");
    await client.offset("plain", 0, "latest");
    const server = historyLeader();
    server.keepDown("kill");
    server.bringBack();
    await wait(3_000);
    await client.offset("plain", 0, "latest");
    const { host } = server.broker.servedReplica("plain", 0).deferredEntries;
    let calls = 0;
    host.flush = host.lastBatch = () => void (calls += 1);
    for (let at = 0; at < 3; at += 1) await client.offset("plain", 0, "latest");
    assertEquals(calls, 0);
  }));
