/** These tests break invariants of a running cluster, to show that virtual time checks them. */

import { assertRejects, assertThrows } from "@std/assert";
import { AssertionError } from "../../../lib/base/assert.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";
import { withLeader } from "./cluster.ts";

/** For each invariant, a fault of a quiescent leader that breaks it by its next write. */
const FAULTS: Record<string, (replica: Replica) => void> = {
  "a replica receives ticks unless it is quiescent": (replica) => replica.quiescent = false,
  "every write will be synced": (replica) => replica.sync = () => Promise.resolve(),
  "the stored log ends where the core's log does": ({ store }) => store.append = () => {},
  "only committed entries are applied": ({ applied }) => {
    applied.meta = { ...applied.meta, last: { index: 100, term: 1 } };
  },
  "the commit index is held back exactly while a snapshot waits": (replica) => {
    replica["writes"]["isCommitAheadOfLog"] = true;
  },
};

for (const [invariant, inject] of Object.entries(FAULTS)) {
  Deno.test(`virtual time checks that ${invariant}`, async () => {
    const { cluster, leader } = await withLeader();
    await cluster.untilQuiescent();
    inject(cluster.replica(leader));
    const write = async () => {
      await cluster.put(leader, "a");
      await cluster.run(1_000);
    };
    await assertRejects(write, AssertionError, invariant);
  });
}

Deno.test("a replica refuses to start a second sync", async () => {
  const { cluster, leader } = await withLeader();
  await cluster.untilQuiescent();
  const replica = cluster.replica(leader);
  const first = replica.sync();
  assertThrows(() => replica.syncNow(), AssertionError, "at most one sync is in flight");
  await cluster.settle(first);
});
