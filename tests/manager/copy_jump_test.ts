/** The managers' jump is applied to partitions that move between cores, or that a restore is filling. */

import { assertEquals } from "@std/assert";
import { jumpAfterCopy } from "../../lib/manager/metadata/copy_jump.ts";
import { MetadataState } from "../../lib/manager/metadata/state.ts";
import { assignmentsView } from "../../lib/manager/metadata/views.ts";
import { rangeOf } from "../../lib/protocol/mod.ts";

/** Returns a state whose one partition is moving from core `a` to core `b`. */
function stateWith(changes: object): MetadataState {
  const state = new MetadataState();
  const placement = { replicas: ["b"], placed: ["a", "b"], initialMembers: ["a"], retired: [] };
  const reports = { leader: "a", leaderTerm: 1, membershipIndex: 7, voters: ["a"], endOffset: 5 };
  const partition = { raftGroupId: "p/1/0", epoch: 1, ...placement, ...reports, ...changes };
  state.setTopic({ name: "t", number: 1, partitions: [partition] });
  return state;
}

function jump(state: MetadataState) {
  jumpAfterCopy.apply(state, { draw: 0 }, { timeMs: 1_000 });
  return { a: assignmentsView(state, "a").replicas, b: assignmentsView(state, "b").replicas };
}

Deno.test("a moving partition stays only on the core that has led it", () => {
  const { a: [kept], b } = jump(stateWith({}));
  assertEquals([kept.replicas, kept.membershipIndex, kept.bootstrap, b], [["a"], 0, false, []]);
  assertEquals(jump(stateWith({ leader: null, voters: [] })).a, []);
});

Deno.test("the range follows that of an earlier recovery, and an unfinished restore keeps its offsets", () => {
  const state = stateWith({ endOffset: 4e12 + 5 });
  assertEquals(rangeOf(jump(state).a[0].recovery!.endOffset), 5);
  state.restoredTopics.set("t", { topic: "t", restoreId: "r", isOpen: false });
  assertEquals([jump(state).a[0].recovery, state.offsetRange], [{ endOffset: 0 }, 6]);
});
