/**
 * These tests check consumers of the HTTP API at a leader that cannot read the messages it has
 * assigned to them.
 */

import { assert, assertEquals } from "@std/assert";
import { instantOffsets } from "./instant_offsets.ts";
import { dequeue } from "../../lib/gateways/registrations/broker_service.ts";
import { MESSAGE_BYTES, PartitionWorld } from "./partition_world.ts";
import { rejectsWith } from "../support/refusals.ts";

const request = { raftGroupId: "g", epoch: 1, consumer: 1, requestId: "r", sequence: 0 };
const take = ({ partition }: PartitionWorld) => dequeue(partition, request, instantOffsets);

Deno.test("a dequeued message that cannot be read has an unknown outcome, and a retry gets it", async () => {
  const world = new PartitionWorld();
  world.append(1_000);
  world.writtenTo = 1;
  await rejectsWith("outcome_unknown", () => take(world));
  world.writtenTo = Infinity;
  const { offset, value } = await take(world);
  assertEquals([offset, value?.length], [0, MESSAGE_BYTES]);
});

Deno.test("attack: hundreds of concurrent requests for one message fill the memory", async () => {
  // If the message is compressed, it takes only a few hundred bytes in the log.
  for (const compression of ["none", "gzip"] as const) {
    const world = new PartitionWorld();
    world.append(1_000, compression);
    let answered = 0;
    const repeats = Array.from({ length: 200 }, async () => {
      assertEquals((await take(world)).value?.length, MESSAGE_BYTES);
      answered += 1;
    });
    for (let round = 0; round < 30; round += 1) await Promise.resolve();
    assert(answered < 50, `${answered} answers in one turn`);
    await Promise.all(repeats);
  }
});
