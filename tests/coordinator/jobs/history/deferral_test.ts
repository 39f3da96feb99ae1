/** These tests check that a history defers its entries only while no reader could notice. */

import { assert, assertEquals } from "@std/assert";
import { EIGHTH_LEVEL } from "../../../../lib/base/levels.ts";
import { ONE_SERVER, World } from "../../../support/backup_world.ts";
import { leaderOf } from "../../workflows/backup_world.ts";
import { scenario } from "../results/scenario.ts";
import { storedHistory } from "./stored_history.ts";

/** `run` finishes jobs one after the other, and `uncopied` counts the results without an entry. */
function deferring(test, level?: number, options = ONE_SERVER) {
  return scenario(
    async (context) => {
      const { world, client, wait } = context;
      const queue = client.workflow("q", { version: 1 });
      await queue.process((job) => job.step("a", () => 1), { stopOnSignal: false }).ready;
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
      await test({ ...context, queue, run, uncopied, historyLeader });
    },
    level,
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

Deno.test("below the feature level, nothing is deferred", () =>
  deferring(async ({ run, uncopied }) => {
    await run(3);
    assertEquals(uncopied(), 0);
  }, EIGHTH_LEVEL));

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
        replica.raft.membership.voters.find((id) => id !== replica.raft.id),
      );
      await wait(1_000);
      assert(historyLeader() !== before && uncopied() === 4);
      assertEquals(await client.offset("q.history", 0, "latest"), 5);
    },
    undefined,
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
