/**
 * These tests check the offset summaries in logs of earlier releases. A summary restores all
 * committed offsets, even if earlier offset commands were replaced by empty entries.
 */

import { assert, assertEquals } from "@std/assert";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  isOffsetCommand,
  type PartitionCommand,
  summaryResponse,
} from "../../../lib/partition/commands.ts";
import { PartitionMachine } from "../../../lib/partition/machine.ts";
import {
  Applier,
  batchOf,
  committedBy,
  kafkaCommit,
  randomOffsetCommand,
} from "../../partition/support.ts";

const PART_BYTES = 512 * 1024;

/**
 * Returns the commands of a summary of all offsets, as leaders of earlier releases wrote them to
 * the log.
 */
function summaryOf(machine: PartitionMachine, asOf: number): PartitionCommand[] {
  const [, , , , , groups, consumers] = unpack(machine.snapshot()) as readonly Packable[];
  const bytes = pack([groups, consumers]);
  const parts = Math.ceil(bytes.length / PART_BYTES);
  return Array.from({ length: parts }, (_, part) => {
    const content = bytes.subarray(part * PART_BYTES, (part + 1) * PART_BYTES);
    return { kind: "summary", asOf, part, parts, content };
  });
}

/**
 * Two replicas, of which one receives every command and the other receives some as empty entries.
 */
class ReplicaPair {
  readonly whole = new Applier(new PartitionMachine());
  other = new Applier(new PartitionMachine());

  /**
   * Applies a command to both replicas. If `emptied` is set, the second replica gets an empty entry
   * instead.
   */
  command(command: PartitionCommand, emptied = false): Packable {
    const response = this.whole.command(command);
    if (emptied) {
      this.other.skipEntries(1);
      this.other.machine.applyEmptied({ index: this.other.index, term: 1, timeMs: 0 });
    } else this.other.command(command);
    return response;
  }

  batch(count: number): void {
    const batch = batchOf(count);
    assertEquals(this.other.data(batch), this.whole.data(batch), "batches depend on no position");
  }

  /** Applies the leader's summary to both replicas, and returns whether it was complete. */
  summarize(asOf = this.whole.index): boolean {
    const commands = summaryOf(this.whole.machine, asOf);
    let complete = false;
    for (const command of commands) {
      const responses = [this.whole, this.other].map((one) => one.command(command));
      assertEquals(responses[0], responses[1]);
      complete = summaryResponse.decode(responses[0]).complete;
    }
    return complete;
  }

  assertEqual(): void {
    assertEquals(this.other.machine.snapshot(), this.whole.machine.snapshot());
  }
}

Deno.test("after a summary, a replica with emptied commands equals one with all commands", () => {
  let differed = 0;
  for (let seed = 1; seed <= 60; seed += 1) {
    const random = new Prng(seed);
    const replicas = new ReplicaPair();
    for (let round = 0; round < 4; round += 1) {
      const rate = random.pick([0, 0.2, 0.8, 1]);
      for (let step = 0; step < 40; step += 1) {
        if (random.chance(0.3)) replicas.batch(random.between(1, 3));
        else {
          const command = randomOffsetCommand(random, replicas.whole.machine.endOffset);
          replicas.command(command, random.chance(rate));
        }
        if (random.chance(0.05)) replicas.other = replicas.other.restored();
      }
      const { machine } = replicas.other;
      differed += Number(!machine.isExact());
      assert(replicas.summarize());
      assertEquals([machine.isExact(), replicas.whole.machine.isExact()], [true, true]);
      replicas.assertEqual();
    }
  }
  assert(differed > 60, `${differed} times commands were emptied`);
});

Deno.test("a summary that an offset command has overtaken is ignored by every replica", () => {
  const claim = { kind: "claim", group: "g", born: 0, generation: 1, member: "m" } as const;
  const commit = { kind: "commit", group: "g", generation: 1, member: "m", offset: 0 } as const;
  for (const emptied of [false, true]) {
    const replicas = new ReplicaPair();
    replicas.command(claim);
    const asOf = replicas.whole.index;
    replicas.batch(1);
    replicas.command(commit, emptied);
    assertEquals(replicas.summarize(asOf), false);
    assertEquals(replicas.other.machine.isExact(), !emptied);
    assertEquals(committedBy(replicas.whole.machine, "g", 0)?.offset ?? null, 0);
    replicas.batch(1);
    assertEquals(replicas.summarize(asOf + 2), true, "batches do not matter");
    replicas.assertEqual();
  }
});

Deno.test("a large summary has several parts, and takes effect with the last one", () => {
  const replicas = new ReplicaPair();
  const groups = 4_000;
  for (let at = 0; at < groups; at += 1) {
    replicas.command(kafkaCommit(`g${at}`, at, { metadata: `${at} `.repeat(50) }), at % 2 === 0);
  }
  const { machine } = replicas.whole;
  const parts = summaryOf(machine, replicas.whole.index);
  assert(parts.length > 1);
  const take = (command: PartitionCommand) => {
    const response = replicas.command(command);
    replicas.other = replicas.other.restored();
    return summaryResponse.decode(response).complete;
  };
  assertEquals(take(parts.at(-1)!), false, "the first part is missing");
  assertEquals(parts.slice(0, -1).map(take), parts.slice(1).map(() => false));
  assertEquals(replicas.other.machine.isExact(), false);
  // A new leader restarts the summary.
  const again = summaryOf(machine, replicas.whole.index);
  assertEquals(again.map(take), again.map((_, at) => at === again.length - 1));
  assertEquals(committedBy(replicas.other.machine, "g3998", 0)?.offset ?? null, 3_998);
  replicas.assertEqual();
});

Deno.test("parts of two different summaries are never combined", () => {
  const replicas = new ReplicaPair();
  const metadata = "a remark ".repeat(20);
  const keep = (at: number, offset: number) =>
    replicas.command(kafkaCommit(`g${at}`, offset, { metadata }));
  for (let at = 0; at < 4_000; at += 1) keep(at, 1);
  const { machine } = replicas.whole;
  const [first] = summaryOf(machine, replicas.whole.index);
  replicas.command(first);
  keep(0, 2);
  // A leader with too much data in flight refuses a large part but accepts a small one.
  const [, ...later] = summaryOf(machine, replicas.whole.index);
  assertEquals(later.length, 1);
  assertEquals(summaryResponse.decode(replicas.command(later[0])), { complete: false });
  assertEquals(committedBy(machine, "g0", 0)?.offset ?? null, 2);
  replicas.assertEqual();
});

Deno.test("only commands that a summary replaces may be emptied", () => {
  const machine = new PartitionMachine();
  const random = new Prng(1);
  for (let round = 0; round < 100; round += 1) {
    assert(isOffsetCommand(randomOffsetCommand(random, 9)));
  }
  for (const command of [{ kind: "trim", index: 1 }, { kind: "stamp" }] as const) {
    assertEquals(isOffsetCommand(command), false);
  }
  assertEquals(isOffsetCommand({ kind: "advance", offset: 3 }), false);
  assertEquals(isOffsetCommand(summaryOf(machine, 1)[0]), false);
});

Deno.test("a snapshot that predates summaries is restored, and the next summary takes effect", () => {
  const applier = new Applier(new PartitionMachine());
  applier.claim("g", 2, "m");
  applier.data(batchOf(5));
  applier.commit("g", 2, "m", 4);
  const fields = unpack(applier.machine.snapshot()) as readonly Packable[];
  const restored = new Applier(new PartitionMachine());
  restored.machine.restore(pack(fields.slice(0, 7)));
  restored.index = applier.index;
  const { machine } = restored;
  assertEquals([committedBy(machine, "g", 0)?.offset ?? null, machine.isExact()], [4, true]);
  const [summary] = summaryOf(applier.machine, applier.index);
  for (const one of [applier, restored]) {
    assertEquals(summaryResponse.decode(one.command(summary)), { complete: true });
  }
  assertEquals(committedBy(machine, "g", 0)?.offset ?? null, 4);
});
