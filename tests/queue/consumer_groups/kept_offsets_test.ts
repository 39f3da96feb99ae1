import { assertEquals } from "@std/assert";
import { groupAnswer } from "../../../lib/queue/partition/commands.ts";
import { orCode } from "../../refusals.ts";
import { Applier, keeping, keptBy } from "../partition/support.ts";

/** A machine and what Kafka clients do to it. */
function started() {
  const applier = new Applier();
  const keep = (generation: number, offset: number | null, metadata: string | null = null) => {
    const command = keeping("g", offset, { born: 1, generation, member: "kafka", metadata });
    return orCode(() => groupAnswer.decode(applier.command(command)));
  };
  return { applier, machine: applier.machine, keep };
}

Deno.test("the last offset that a Kafka client keeps counts, with its remark", () => {
  const { machine, keep } = started();
  assertEquals(keep(3, 12, "a remark"), { offset: 12 }, "also beyond the partition's end");
  assertEquals(keptBy(machine, "g", 1)?.metadata, "a remark");
  assertEquals(keep(3, 7), { offset: 7 });
  assertEquals(keptBy(machine, "g", 1), {
    generation: 3,
    member: "kafka",
    offset: 7,
    metadata: null,
    leaderEpoch: null,
  });
  assertEquals(keep(3, null), { offset: null });
  assertEquals(keptBy(machine, "g", 1)?.offset ?? null, null);
  assertEquals(keptBy(machine, "g", 4), null, "the group was made again");
});

Deno.test("one fence serves Kafka clients and trilog's own", () => {
  const { applier, keep } = started();
  assertEquals(keep(3, 5, "x"), { offset: 5 });
  assertEquals(applier.claim("g", 4, "own", 1), { offset: 5 });
  assertEquals(keep(3, 6), "fenced");
  assertEquals(keep(4, 6), "fenced");
  assertEquals(keep(5, 6), { offset: 6 });
  assertEquals(applier.claim("g", 4, "own", 1), "fenced");
});

Deno.test("remarks are in the partition's snapshot", () => {
  const { applier, machine, keep } = started();
  keep(3, 5, "größer");
  const restored = applier.restored().machine;
  assertEquals(keptBy(restored, "g", 1), keptBy(machine, "g", 1));
  assertEquals(restored.snapshot(), machine.snapshot());
});
