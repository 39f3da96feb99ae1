/**
 * These tests check committed offsets in a coordinator partition, by comparing them with a topic
 * partition that stores its own.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { OffsetManager } from "../../../lib/coordinator/consumer_groups/offset_manager.ts";
import { encodeCommand, type OffsetCommand } from "../../../lib/partition/commands.ts";
import { PartitionMachine } from "../../../lib/partition/machine.ts";
import type { PartitionRef } from "../../../lib/protocol/coordinators.ts";
import { Applier, batchOf, kafkaCommit, randomOffsetCommand } from "../../partition/support.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { CoordinatorLog } from "./coordinator_log.ts";

function topicPartition(partition: number): PartitionRef {
  return { topic: "t", partition, raftGroupId: `p/1/${partition}` };
}

/** A coordinator partition and the topic partitions from which it imports offsets. */
class CoordinatorFixture extends CoordinatorLog {
  readonly partitions = [0, 1].map(() => new Applier(new PartitionMachine()));
  importRequests = 0;
  keeper = this.elect();

  elect(): OffsetManager {
    const exportedOffsets = ({ partition }: PartitionRef) => {
      this.importRequests += 1;
      const { groups, consumers } = this.partitions[partition].machine.unmigratedOffsetTables ?? {};
      return Promise.resolve({
        groups: groups?.store() ?? [],
        consumers: consumers?.store() ?? [],
      });
    };
    return this.keeper = new OffsetManager({ ...this.nextLeadership(), exportedOffsets });
  }

  change(partition: number, command: OffsetCommand): Promise<Packable> {
    const { machine } = this.partitions[partition];
    const { startOffset, endOffset, missingOffsets: missing } = machine;
    const offsets = { startOffset, endOffset, missing };
    return this.keeper.change({
      partitionRef: topicPartition(partition),
      command: encodeCommand(command),
      offsets,
    });
  }
}

Deno.test("a coordinator gives the same results as the partition, whenever it imports, and after snapshots", async () => {
  for (let seed = 1; seed <= 30; seed += 1) {
    const random = new Prng(seed);
    const coordinator = new CoordinatorFixture();
    const own = coordinator.partitions[0];
    const importAt = random.below(60);
    for (let step = 0; step < 120; step += 1) {
      if (random.chance(0.2)) own.data(batchOf(random.between(1, 3)));
      if (random.chance(0.02)) own.command({ kind: "trim", index: own.index });
      if (random.chance(0.02)) {
        own.command({ kind: "advance", offset: own.machine.endOffset + random.below(5) });
      }
      const command = randomOffsetCommand(random, own.machine.endOffset);
      // The topic partition also applies every command, and serves as the reference model.
      const moved = step < importAt ? null : await coordinator.change(0, command);
      const expected = own.command(command);
      if (moved !== null) assertEquals(moved, expected, `seed ${seed}, step ${step}`);
      if (random.chance(0.05)) {
        const before = coordinator.machine.snapshot();
        coordinator.machine.restore(before);
        assertEquals(coordinator.machine.snapshot(), before);
        coordinator.elect();
      }
    }
    assertEquals(coordinator.importRequests, 1, "a partition is taken over once");
  }
});

Deno.test("commits of many partitions are one entry, and a change from another term has no effect", async () => {
  const coordinator = new CoordinatorFixture();
  const claim = { kind: "claim", group: "g", born: 0, generation: 1, member: "m" } as const;
  await Promise.all([coordinator.change(0, claim), coordinator.change(1, claim)]);
  const { index } = coordinator;
  const commit = { kind: "commit", group: "g", generation: 1, member: "m", offset: 0 } as const;
  const responses = await Promise.all([
    coordinator.change(0, commit),
    coordinator.change(1, commit),
  ]);
  assertEquals(responses, [[0, [0]], [0, [0]]]);
  assertEquals(coordinator.index, index + 1);
  const former = coordinator.keeper;
  coordinator.elect();
  const late = () =>
    former.change({
      partitionRef: topicPartition(0),
      command: encodeCommand(commit),
      offsets: null,
    });
  await rejectsWith("not_leader", late);
});

Deno.test("an import that a change of leader interrupts restarts, and no partial import is visible", async () => {
  const coordinator = new CoordinatorFixture();
  const groups = Array.from({ length: 250 }, (_, at) => `g${at}`);
  for (const [at, group] of groups.entries()) {
    coordinator.partitions[0].command(kafkaCommit(group, at));
  }
  for (let capacity = 0; capacity < 3; capacity += 1) {
    coordinator.remainingEntries = capacity;
    await assertRejects(() => coordinator.keeper.ensureImported(topicPartition(0)), TrilogError);
    assertEquals(coordinator.machine.storedOffsets.get(topicPartition(0).raftGroupId), null);
    coordinator.elect();
  }
  coordinator.remainingEntries = Infinity;
  await coordinator.keeper.ensureImported(topicPartition(0));
  const known = coordinator.machine.storedOffsets.get(topicPartition(0).raftGroupId);
  assert(known !== null);
  assertEquals(groups.map((group) => known.groups.committed(group, 0)), groups.map((_, at) => at));
  const other = { ...topicPartition(0), topic: "other" };
  await rejectsWith("topic_replaced", () => coordinator.keeper.ensureImported(other));
});

Deno.test("a request that names another topic is refused during an import too", async () => {
  const { keeper: manager } = new CoordinatorFixture();
  const imports = [0, 0].map((partition) => manager.ensureImported(topicPartition(partition)));
  const other = { ...topicPartition(0), topic: "other" };
  await rejectsWith("topic_replaced", () => manager.ensureImported(other));
  await Promise.all(imports);
});

Deno.test("a coordinator that resumes from an older state has older offsets, and does not import again", async () => {
  const coordinator = new CoordinatorFixture();
  coordinator.partitions[0].command(kafkaCommit("g", 1));
  await coordinator.change(0, kafkaCommit("g", 3));
  const older = coordinator.machine.snapshot();
  await coordinator.change(0, kafkaCommit("g", 7));
  coordinator.machine.restore(older);
  await coordinator.elect().ensureImported(topicPartition(0));
  const { groups } = coordinator.machine.storedOffsets.get(topicPartition(0).raftGroupId)!;
  assertEquals([groups.committed("g", 0), coordinator.importRequests], [3, 1]);
});
