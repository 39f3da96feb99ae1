/** Positions in a home of groups, beside a partition that keeps its own. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Packable } from "../../../lib/base/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { PositionKeeper } from "../../../lib/queue/groups/position_keeper.ts";
import { encodeCommand, type PositionCommand } from "../../../lib/queue/partition/commands.ts";
import { PartitionMachine } from "../../../lib/queue/partition/machine.ts";
import type { Place } from "../../../lib/queue/protocol/homes.ts";
import { Applier, batchOf, keeping, randomPosition } from "../partition/support.ts";
import { rejectsWith } from "../../refusals.ts";
import { HomeLog } from "./home_log.ts";

function place(partition: number): Place {
  return { topic: "t", partition, groupId: `p/1/${partition}` };
}

/** A home, and partitions that it takes over from. */
class Home extends HomeLog {
  readonly partitions = [0, 1].map(() => new Applier(new PartitionMachine()));
  asked = 0;
  keeper = this.elect();

  elect(): PositionKeeper {
    const kept = ({ partition }: Place) => {
      this.asked += 1;
      const { groups, consumers } = this.partitions[partition].machine.positionsLeft ?? {};
      return Promise.resolve({
        groups: groups?.store() ?? [],
        consumers: consumers?.store() ?? [],
      });
    };
    return this.keeper = new PositionKeeper({ ...this.nextLeadership(), kept });
  }

  change(partition: number, command: PositionCommand): Promise<Packable> {
    const { machine } = this.partitions[partition];
    const { startOffset, endOffset, missingOffsets: missing } = machine;
    const offsets = { startOffset, endOffset, missing };
    return this.keeper.change({
      place: place(partition),
      command: encodeCommand(command),
      offsets,
    });
  }
}

Deno.test("a home answers as the partition did, from whatever moment it takes over, and after snapshots", async () => {
  for (let seed = 1; seed <= 30; seed += 1) {
    const random = new Prng(seed);
    const home = new Home();
    const own = home.partitions[0];
    const takeoverAt = random.below(60);
    for (let step = 0; step < 120; step += 1) {
      if (random.chance(0.2)) own.data(batchOf(random.between(1, 3)));
      if (random.chance(0.02)) own.command({ kind: "trim", index: own.index });
      if (random.chance(0.02)) {
        own.command({ kind: "advance", offset: own.machine.endOffset + random.below(5) });
      }
      const command = randomPosition(random, own.machine.endOffset);
      // The partition goes on as well: it is the model.
      const moved = step < takeoverAt ? null : await home.change(0, command);
      const expected = own.command(command);
      if (moved !== null) assertEquals(moved, expected, `seed ${seed}, step ${step}`);
      if (random.chance(0.05)) {
        const before = home.machine.snapshot();
        home.machine.restore(before);
        assertEquals(home.machine.snapshot(), before);
        home.elect();
      }
    }
    assertEquals(home.asked, 1, "a partition is taken over once");
  }
});

Deno.test("commits of many partitions are one entry, and a change in the log of another term is void", async () => {
  const home = new Home();
  const claim = { kind: "claim", group: "g", born: 0, generation: 1, member: "m" } as const;
  await Promise.all([home.change(0, claim), home.change(1, claim)]);
  const { index } = home;
  const commit = { kind: "commit", group: "g", generation: 1, member: "m", offset: 0 } as const;
  const answers = await Promise.all([home.change(0, commit), home.change(1, commit)]);
  assertEquals(answers, [[0, [0]], [0, [0]]]);
  assertEquals(home.index, index + 1);
  const former = home.keeper;
  home.elect();
  const late = () =>
    former.change({ place: place(0), command: encodeCommand(commit), offsets: null });
  await rejectsWith("not_leader", late);
});

Deno.test("a takeover that a change of leader cuts short begins again, and nothing is half known", async () => {
  const home = new Home();
  const groups = Array.from({ length: 250 }, (_, at) => `g${at}`);
  for (const [at, group] of groups.entries()) home.partitions[0].command(keeping(group, at));
  for (let room = 0; room < 3; room += 1) {
    home.room = room;
    await assertRejects(() => home.keeper.know(place(0)), TrilogError);
    assertEquals(home.machine.positions.get(place(0).groupId), null);
    home.elect();
  }
  home.room = Infinity;
  await home.keeper.know(place(0));
  const known = home.machine.positions.get(place(0).groupId);
  assert(known !== null);
  assertEquals(groups.map((group) => known.groups.committed(group, 0)), groups.map((_, at) => at));
  const other = { ...place(0), topic: "other" };
  await rejectsWith("topic_replaced", () => home.keeper.know(other));
});

Deno.test("a home that goes on from an older state has older positions, and takes none over again", async () => {
  const home = new Home();
  home.partitions[0].command(keeping("g", 1));
  await home.change(0, keeping("g", 3));
  const older = home.machine.snapshot();
  await home.change(0, keeping("g", 7));
  home.machine.restore(older);
  await home.elect().know(place(0));
  const { groups } = home.machine.positions.get(place(0).groupId)!;
  assertEquals([groups.committed("g", 0), home.asked], [3, 1]);
});
