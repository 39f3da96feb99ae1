/** Summaries set positions right, whatever of the commands before them was emptied. */

import { assert, assertEquals } from "@std/assert";
import { pack, type Packable, unpack } from "../../../lib/base/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  isPositionCommand,
  type PartitionCommand,
  summaryAnswer,
} from "../../../lib/queue/partition/commands.ts";
import { PartitionMachine } from "../../../lib/queue/partition/machine.ts";
import { Applier, batchOf, keeping, keptBy, randomPosition } from "../partition/support.ts";

const PART_BYTES = 512 * 1024;

/** All positions of a machine, as leaders of earlier releases put them into the log. */
function summaryOf(machine: PartitionMachine, asOf: number): PartitionCommand[] {
  const [, , , , , groups, consumers] = unpack(machine.snapshot()) as readonly Packable[];
  const bytes = pack([groups, consumers]);
  const parts = Math.ceil(bytes.length / PART_BYTES);
  return Array.from({ length: parts }, (_, part) => {
    const content = bytes.subarray(part * PART_BYTES, (part + 1) * PART_BYTES);
    return { kind: "summary", asOf, part, parts, content };
  });
}

/** A replica whose log has every command, and one that is sent some of them emptied. */
class Twins {
  readonly whole = new Applier(new PartitionMachine());
  other = new Applier(new PartitionMachine());

  /** `emptied`: whether the other one's log has let go of a position command. */
  command(command: PartitionCommand, emptied = false): Packable {
    const answer = this.whole.command(command);
    if (emptied) {
      this.other.pass(1);
      this.other.machine.passOver({ index: this.other.index, term: 1, timeMs: 0 });
    } else this.other.command(command);
    return answer;
  }

  batch(count: number): void {
    const batch = batchOf(count);
    assertEquals(this.other.data(batch), this.whole.data(batch), "batches depend on no position");
  }

  /** The leader's summary; returns what both answered. */
  summarize(asOf = this.whole.index): boolean {
    const commands = summaryOf(this.whole.machine, asOf);
    let complete = false;
    for (const command of commands) {
      const answers = [this.whole, this.other].map((one) => one.command(command));
      assertEquals(answers[0], answers[1]);
      complete = summaryAnswer.decode(answers[0]).complete;
    }
    return complete;
  }

  assertEqual(): void {
    assertEquals(this.other.machine.snapshot(), this.whole.machine.snapshot());
  }
}

Deno.test("after a summary a replica with emptied commands is equal to one with all of them", () => {
  let differed = 0;
  for (let seed = 1; seed <= 60; seed += 1) {
    const random = new Prng(seed);
    const twins = new Twins();
    for (let round = 0; round < 4; round += 1) {
      const rate = random.pick([0, 0.2, 0.8, 1]);
      for (let step = 0; step < 40; step += 1) {
        if (random.chance(0.3)) twins.batch(random.between(1, 3));
        else {
          const command = randomPosition(random, twins.whole.machine.endOffset);
          twins.command(command, random.chance(rate));
        }
        if (random.chance(0.05)) twins.other = twins.other.restored();
      }
      const { machine } = twins.other;
      differed += Number(!machine.isExact());
      assert(twins.summarize());
      assertEquals([machine.isExact(), twins.whole.machine.isExact()], [true, true]);
      twins.assertEqual();
    }
  }
  assert(differed > 60, `${differed} times commands were emptied`);
});

Deno.test("a summary that a position command has overtaken is void everywhere, whatever was emptied", () => {
  const claim = { kind: "claim", group: "g", born: 0, generation: 1, member: "m" } as const;
  const commit = { kind: "commit", group: "g", generation: 1, member: "m", offset: 0 } as const;
  for (const emptied of [false, true]) {
    const twins = new Twins();
    twins.command(claim);
    const asOf = twins.whole.index;
    twins.batch(1);
    twins.command(commit, emptied);
    assertEquals(twins.summarize(asOf), false);
    assertEquals(twins.other.machine.isExact(), !emptied);
    assertEquals(keptBy(twins.whole.machine, "g", 0)?.offset ?? null, 0);
    twins.batch(1);
    assertEquals(twins.summarize(asOf + 2), true, "batches do not matter");
    twins.assertEqual();
  }
});

Deno.test("a large summary comes in parts, and counts when the last one is there", () => {
  const twins = new Twins();
  const groups = 4_000;
  for (let at = 0; at < groups; at += 1) {
    twins.command(keeping(`g${at}`, at, { metadata: `${at} `.repeat(50) }), at % 2 === 0);
  }
  const { machine } = twins.whole;
  const parts = summaryOf(machine, twins.whole.index);
  assert(parts.length > 1);
  const take = (command: PartitionCommand) => {
    const answer = twins.command(command);
    twins.other = twins.other.restored();
    return summaryAnswer.decode(answer).complete;
  };
  assertEquals(take(parts.at(-1)!), false, "the first part is missing");
  assertEquals(parts.slice(0, -1).map(take), parts.slice(1).map(() => false));
  assertEquals(twins.other.machine.isExact(), false);
  // Another leader begins again.
  const again = summaryOf(machine, twins.whole.index);
  assertEquals(again.map(take), again.map((_, at) => at === again.length - 1));
  assertEquals(keptBy(twins.other.machine, "g3998", 0)?.offset ?? null, 3_998);
  twins.assertEqual();
});

Deno.test("parts of two summaries never make one", () => {
  const twins = new Twins();
  const metadata = "a remark ".repeat(20);
  const keep = (at: number, offset: number) =>
    twins.command(keeping(`g${at}`, offset, { metadata }));
  for (let at = 0; at < 4_000; at += 1) keep(at, 1);
  const { machine } = twins.whole;
  const [first] = summaryOf(machine, twins.whole.index);
  twins.command(first);
  keep(0, 2);
  // A leader that has too much under way refuses a large part and takes a small one.
  const [, ...later] = summaryOf(machine, twins.whole.index);
  assertEquals(later.length, 1);
  assertEquals(summaryAnswer.decode(twins.command(later[0])), { complete: false });
  assertEquals(keptBy(machine, "g0", 0)?.offset ?? null, 2);
  twins.assertEqual();
});

Deno.test("only commands that a summary makes up for may be emptied", () => {
  const machine = new PartitionMachine();
  const random = new Prng(1);
  for (let round = 0; round < 100; round += 1) {
    assert(isPositionCommand(randomPosition(random, 9)));
  }
  for (const command of [{ kind: "trim", index: 1 }, { kind: "stamp" }] as const) {
    assertEquals(isPositionCommand(command), false);
  }
  assertEquals(isPositionCommand({ kind: "advance", offset: 3 }), false);
  assertEquals(isPositionCommand(summaryOf(machine, 1)[0]), false);
});

Deno.test("a snapshot of a version without summaries is restored, and the next summary counts", () => {
  const applier = new Applier(new PartitionMachine());
  applier.claim("g", 2, "m");
  applier.data(batchOf(5));
  applier.commit("g", 2, "m", 4);
  const fields = unpack(applier.machine.snapshot()) as readonly Packable[];
  const restored = new Applier(new PartitionMachine());
  restored.machine.restore(pack(fields.slice(0, 7)));
  restored.index = applier.index;
  const { machine } = restored;
  assertEquals([keptBy(machine, "g", 0)?.offset ?? null, machine.isExact()], [4, true]);
  const [summary] = summaryOf(applier.machine, applier.index);
  for (const one of [applier, restored]) {
    assertEquals(summaryAnswer.decode(one.command(summary)), { complete: true });
  }
  assertEquals(keptBy(machine, "g", 0)?.offset ?? null, 4);
});
