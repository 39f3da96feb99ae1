/**
 * These tests check consumers whose offset is at a gap, either beyond the end of a partition or
 * before messages that an unclean recovery has lost.
 */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Loss } from "../../../lib/client/consumer/consumer_options.ts";
import { produceToAll, second, valuesOf, worldWithMessages } from "../../client/consumer_world.ts";
import { kafkaCommit } from "../../partition/support.ts";

Deno.test("a consumer beyond the end fails, or continues as its options specify", async () => {
  for (const onBehind of ["fail", "earliest", "latest"] as const) {
    for (const until of [Infinity, 5]) {
      await using world = await worldWithMessages(1, 5);
      const partition = world.partition("t", 0);
      partition.applier.command(kafkaCommit("g", 50, { born: 1, member: "kafka" }));
      const beyond = await world.started({ onBehind, until: () => until });
      if (onBehind === "fail") {
        assert(beyond.end instanceof TrilogError);
        assert(/at offset 50 .* ends at offset 5/.test(beyond.end.message), beyond.end.message);
      } else {
        assertEquals(beyond.values, onBehind === "earliest" ? valuesOf(0, 0, 5) : []);
        await world.settle(beyond.consumer.stop());
        assertEquals(partition.committed(), 5);
      }
    }
  }
});

Deno.test("a consumer reports lost messages and continues after them", async () => {
  await using world = await worldWithMessages(1, 5);
  const partition = world.partition("t", 0);
  partition.applier.command({ kind: "advance", offset: 100 });
  produceToAll(world, 1, 5, 1);
  const losses: Loss[] = [];
  const member = await world.started({ onLoss: (loss) => losses.push(loss) });
  assertEquals(member.values, valuesOf(0, 0, 6));
  assertEquals(losses, [{ topic: "t", partition: 0, from: 5, to: 100 }]);
});

Deno.test("a group reaches the end even if the last messages were aborted", async () => {
  await using world = await worldWithMessages(1, 3);
  const partition = world.partition("t", 0);
  partition.abort(4);
  const member = world.consume(["t"]);
  await world.pass(10 * second);
  assertEquals([member.values, partition.committed()], [valuesOf(0, 0, 3), 7]);
  partition.abort(2);
  await world.pass(10 * second);
  assertEquals(partition.committed(), 9);
});
