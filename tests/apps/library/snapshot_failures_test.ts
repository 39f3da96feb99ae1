/** These tests check on virtual time that a snapshot which fails stops no member and trims nothing. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { failure } from "./cluster.ts";
import { VirtualMembers } from "./virtual_members.ts";

/** Its long first item fills a frame, so that a frozen view fails only after the snapshot has begun. */
class Counter {
  count = 0;
  isBroken = false;
  apply({ isBroken = this.isBroken }) {
    this.isBroken = isBroken;
    return this.count += 1;
  }
  snapshot() {
    return ["x".repeat(70_000), this.count, this.isBroken ? new Set() : null];
  }
  restore([, count]) {
    this.count = count;
  }
}

const MACHINES = {
  "snapshot returns a Set": () => new Counter(),
  "freeze fails after its first frame": () =>
    Object.assign(new Counter(), { freeze: Counter.prototype.snapshot }),
  "freeze throws": () =>
    Object.assign(new Counter(), {
      freeze() {
        if (this.isBroken) throw new Error("a Set is in the way");
        return this.snapshot();
      },
    }),
};

const failuresOf = ({ node }) =>
  Number(/^trilog_snapshot_failures_total (\d+)$/m.exec(node.metrics())[1]);
const firstIndexOf = ({ member }) => member.node.replica.store.firstIndex();

async function fillSegments(members, count) {
  for (let filled = 0; filled < count; filled += 1) {
    const { node } = members.random.pick(members.all);
    for (const bytes of [40_000, 1]) await members.settle(node.propose({ x: "x".repeat(bytes) }));
    await members.run(2_000);
  }
}

for (const [at, [mistake, factory]] of Object.entries(MACHINES).entries()) {
  Deno.test(`if ${mistake}, all members go on, keep their logs and report it`, async () => {
    const members = new VirtualMembers(at + 1, "abc", factory);
    await members.startAll();
    await fillSegments(members, 1);
    await members.settle(members.running.a.node.propose({ isBroken: true }));
    const firstIndexes = members.all.map(firstIndexOf);
    await fillSegments(members, 3);
    assertEquals(members.all.map(failuresOf), [3, 3, 3]);
    assertEquals(members.all.map(firstIndexOf), firstIndexes);
    assertMatch(members.lines.findLast((line) => /skipped a snapshot/.test(line)), /\bSet\b/);
    await failure(members.settle(members.running.b.node.snapshot()), "machine_failed", "Set");
    await failure(members.stop("c"), "machine_failed", "Set");
    const c = await members.start("c");
    assertEquals(await members.settle(c.propose({ isBroken: false })), 10);
    await fillSegments(members, 3);
    assert(members.all.every((running, at) => firstIndexOf(running) > firstIndexes[at]));
    assertEquals(members.all.flatMap(({ failure }) => failure ?? []), []);
  });
}

Deno.test("a snapshot that the disk refuses is reported, and its frozen view is closed", async () => {
  let openViews = 0;
  const members = new VirtualMembers(1, "a", () => ({
    apply: (bytes) => "x".repeat(bytes),
    snapshot: () => [],
    *freeze() {
      openViews += 1;
      try {
        yield* ["x".repeat(70_000), "the second frame"];
      } finally {
        openViews -= 1;
      }
    },
    restore() {},
  }), { bootstrap: true });
  await members.startAll();
  const { node, disk } = members.running.a;
  // The session stores this result before the items, so the disk is full before the first of them.
  await members.settle(node.propose(200_000));
  disk.fill(20_000);
  await failure(members.settle(node.snapshot()), "disk_full");
  await members.run(1_000);
  assertEquals([openViews, failuresOf(members.running.a)], [0, 1]);
  disk.setCapacity(null);
  await members.settle(node.snapshot());
});
