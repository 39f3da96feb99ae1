/** `trilog topic alter --partitions` lifts the hold of a queue's ids only while no job is unfinished. */

import { assertEquals } from "@std/assert";
import { changeWithoutHold, mayLiftHold } from "../../lib/cli/topic/lifted_hold.ts";
import { changeTopic } from "../../lib/client/topic_changes.ts";
import { HOLD_IDS } from "../../lib/protocol/mod.ts";
import { failure, smallScenario } from "../coordinator/jobs/results/scenario.ts";

Deno.test("the hold may be lifted only once all jobs have finished", () =>
  smallScenario(async ({ client }) => {
    const queue = client.queue("mail", { partitions: 2 });
    const job = await queue.add(1, { id: "a" });
    assertEquals(await mayLiftHold(client, "mail"), false);
    const worker = queue.process(() => {});
    await job.result();
    await worker.stop();
    assertEquals(await mayLiftHold(client, "mail"), true);
  }));

Deno.test("the hold returns after the change, even a refused one, unless that has ended it", () =>
  smallScenario(async ({ client }) => {
    await client.queue("mail", { partitions: 2, history: false }).counts();
    const request = (method, fields) => client.managers.request(method, fields, 10_000);
    const grow = (partitions: number, options = []) =>
      changeWithoutHold(
        { name: "mail", partitions, retentionBytes: null, retentionMs: null, options },
        (change) => changeTopic(request, () => client.newRequestId(), change),
      );
    const state = async () => {
      const [{ partitions, holdIds }] = await client.listTopics();
      return [partitions, holdIds];
    };
    await grow(3);
    assertEquals(await state(), [3, true]);
    await failure(grow(1), "invalid_argument");
    assertEquals(await state(), [3, true]);
    await grow(4, [{ name: HOLD_IDS, value: null }]);
    assertEquals(await state(), [4, undefined]);
  }));
