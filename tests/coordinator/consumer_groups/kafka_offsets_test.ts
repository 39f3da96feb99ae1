/**
 * These tests check how a partition stores the offsets that Kafka clients commit, with their
 * metadata.
 */

import { assertEquals } from "@std/assert";
import { groupResponse } from "../../../lib/partition/commands.ts";
import { resultOrCode } from "../../support/refusals.ts";
import { Applier, committedBy, kafkaCommit } from "../../partition/support.ts";

/** Returns a partition state machine and a function that commits as a Kafka client does. */
function started() {
  const applier = new Applier();
  const commit = (generation: number, offset: number | null, metadata: string | null = null) => {
    const command = kafkaCommit("g", offset, { born: 1, generation, member: "kafka", metadata });
    return resultOrCode(() => groupResponse.decode(applier.command(command)));
  };
  return { applier, machine: applier.machine, keep: commit };
}

Deno.test("the last offset that a Kafka client commits is stored with its metadata", () => {
  const { machine, keep: commit } = started();
  assertEquals(commit(3, 12, "a remark"), { offset: 12 }, "also beyond the partition's end");
  assertEquals(committedBy(machine, "g", 1)?.metadata, "a remark");
  assertEquals(commit(3, 7), { offset: 7 });
  assertEquals(committedBy(machine, "g", 1), {
    generation: 3,
    member: "kafka",
    offset: 7,
    metadata: null,
    leaderEpoch: null,
  });
  assertEquals(commit(3, null), { offset: null });
  assertEquals(committedBy(machine, "g", 1)?.offset ?? null, null);
  assertEquals(committedBy(machine, "g", 4), null, "the group was made again");
});

Deno.test("Kafka clients and native clients share one fence", () => {
  const { applier, keep: commit } = started();
  assertEquals(commit(3, 5, "x"), { offset: 5 });
  assertEquals(applier.claim("g", 4, "own", 1), { offset: 5 });
  assertEquals(commit(3, 6), "fenced");
  assertEquals(commit(4, 6), "fenced");
  assertEquals(commit(5, 6), { offset: 6 });
  assertEquals(applier.claim("g", 4, "own", 1), "fenced");
});

Deno.test("offset metadata is included in the partition's snapshot", () => {
  const { applier, machine, keep: commit } = started();
  commit(3, 5, "größer");
  const restored = applier.restored().machine;
  assertEquals(committedBy(restored, "g", 1), committedBy(machine, "g", 1));
  assertEquals(restored.snapshot(), machine.snapshot());
});
