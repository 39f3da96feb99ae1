/** Consumers of the HTTP API, at a leader that cannot read what it has given them. */

import { assert, assertEquals } from "@std/assert";
import { dequeue } from "../../../lib/queue/broker/consuming.ts";
import { Positions } from "../../../lib/queue/broker/positions.ts";
import { MESSAGE_BYTES, PartitionWorld } from "./partition_world.ts";
import { rejectsWith } from "../../refusals.ts";

const positions = new Positions(null, () => 1);
const request = { groupId: "g", epoch: 1, consumer: 1, requestId: "r", turn: 0 };
const take = ({ partition }: PartitionWorld) => dequeue(partition, request, positions);

Deno.test("a message that was taken and cannot be read has an unknown outcome, and a repeat gets it", async () => {
  const world = new PartitionWorld();
  world.append(1_000);
  world.writtenTo = 1;
  await rejectsWith("outcome_unknown", () => take(world));
  world.writtenTo = Infinity;
  const { offset, value } = await take(world);
  assertEquals([offset, value?.length], [0, MESSAGE_BYTES]);
});

Deno.test("attack: a message that is asked for hundreds of times at once fills the memory", async () => {
  // Compressed, it takes some hundred bytes of the log.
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
