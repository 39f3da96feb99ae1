/** A leader raises a group that is below the served level before it serves anything. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { FIRST_LEVEL } from "../../../lib/base/stored_levels.ts";
import {
  jointMembership,
  MembershipHistory,
  withLevel,
} from "../../../lib/consensus/raft/membership.ts";
import { membershipOf } from "../storage/fixtures.ts";
import { TestCluster } from "./cluster.ts";

/** Calls `use` right after the turn in which a replica has become the leader. */
async function atElection(size, use) {
  const cluster = new TestCluster(size, ["g"], 1, { level: FIRST_LEVEL });
  let result;
  for (const node of cluster.nodes) {
    const replica = cluster.replica(node);
    replica.onLeaderKnown = () =>
      result ??= replica.isLeader ? Promise.resolve(replica).then(use) : undefined;
  }
  await cluster.until("an election", () => result !== undefined);
  return { cluster, result: await cluster.settle(result) };
}

for (const size of [1, 3]) {
  Deno.test(`the first command of a leader among ${size} is accepted, and applied at the served level`, async () => {
    const { cluster } = await atElection(size, (replica) => replica.propose(utf8("first")));
    await cluster.untilCaughtUp();
    assert(cluster.every(({ machine }) => machine.levels.join() === `${SERVED_LEVEL}`));
  });

  Deno.test(`the first read of a leader among ${size} sees the served level`, async () => {
    const { result } = await atElection(
      size,
      (replica) => replica.readBarrier().then(() => replica.level),
    );
    assertEquals(result, SERVED_LEVEL);
  });
}

Deno.test("later leaders do not repeat the raise", async () => {
  const { cluster } = await atElection(3, (replica) => replica.readBarrier());
  await cluster.untilCaughtUp();
  const first = cluster.leader();
  cluster.isolate(first);
  const next = cluster.replica(await cluster.successor(first));
  assertEquals([next.status().membershipIndex, next.raft.lastIndex], [1, 3]);
});

Deno.test("a raise does not hide the members before an uncommitted change", () => {
  const before = membershipOf("a", "b");
  const joint = jointMembership(before, membershipOf("b"));
  const history = new MembershipHistory(before, [
    { index: 5, membership: joint },
    { index: 6, membership: withLevel(joint, SERVED_LEVEL) },
  ]);
  assertEquals([history.previous(4), history.previous(5)], [before, joint]);
});
