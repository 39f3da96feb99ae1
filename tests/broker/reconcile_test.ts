/** These tests check the actions that a broker plans to make its replicas match its assignments. */

import { assert, assertEquals } from "@std/assert";
import {
  type Action,
  type DesiredReplica,
  type DesiredState,
  type HostedGroup,
  type LeaderView,
  reconcile,
} from "../../lib/broker/replicas/reconcile.ts";
import { Prng } from "../../lib/base/prng.ts";
import { votersOf } from "../../lib/protocol/cluster/voters.ts";

const self = "a";
const group = "p/1/0";

function want(replicas: readonly string[], epoch = 1): DesiredReplica {
  return { raftGroupId: group, epoch, replicas };
}

function lead(voters: readonly string[], more: Partial<LeaderView> = {}): LeaderView {
  return { voters, outgoing: [], learners: [], committed: true, caughtUp: [], ...more };
}

function host(leaderView: LeaderView | null, more: Partial<HostedGroup> = {}): HostedGroup {
  return { raftGroupId: group, epoch: 1, open: true, leaderView, ...more };
}

function plan(
  replicas: readonly DesiredReplica[],
  hosted: readonly HostedGroup[],
  tombstones: DesiredState["tombstones"] = [],
): readonly Action[] {
  return reconcile(self, { replicas, tombstones }, hosted);
}

const create = { kind: "create", raftGroupId: group, epoch: 1 } as const;
const open = { kind: "open", raftGroupId: group, epoch: 1 } as const;
const erase = { kind: "delete", raftGroupId: group, epoch: 1 } as const;
const change = (voters: readonly string[], learners: readonly string[]) =>
  ({ kind: "change_members", raftGroupId: group, voters, learners }) as const;

Deno.test("an assigned replica is created if it is missing, and opened if it is on the disk", () => {
  assertEquals(plan([want(["a", "b", "c"])], []), [create]);
  assertEquals(plan([want(["a", "b", "c"])], [host(null, { open: false })]), [open]);
  assertEquals(plan([want(["a", "b", "c"])], [host(null)]), []);
});

Deno.test("an initial member creates its replica even if the partition was moved before it bootstrapped", () => {
  const moved = want(["b", "c", "d"]);
  assertEquals(plan([{ ...moved, bootstrap: true }], []), [create]);
  assertEquals(plan([{ ...moved, bootstrap: true }], [host(null)]), []);
  assertEquals(plan([{ ...moved, bootstrap: false }], []), []);
});

Deno.test("an unassigned replica is kept open until a tombstone names it", () => {
  assertEquals(plan([], [host(null)]), []);
  assertEquals(plan([], [host(null, { open: false })]), [open]);
  assertEquals(plan([], [host(null)], [{ raftGroupId: group, epoch: 1 }]), [erase]);
});

Deno.test("a tombstone of another group or epoch, or of an assigned replica, deletes nothing", () => {
  assertEquals(plan([], [host(null)], [{ raftGroupId: "p/1/1", epoch: 1 }]), []);
  assertEquals(plan([want(["a"])], [host(null)], [{ raftGroupId: group, epoch: 1 }]), []);
});

Deno.test("a broker that loses a partition creates nothing, but as its leader completes the move", () => {
  const wanted = [want(["b", "c", "d"])];
  assertEquals(plan(wanted, []), []);
  assertEquals(plan(wanted, [host(lead(["a", "b", "c"]))]), [change(["a", "b", "c"], ["d"])]);
  const level = lead(["a", "b", "c"], { learners: ["d"], caughtUp: ["b", "c", "d"] });
  assertEquals(plan(wanted, [host(level)]), [change(["b", "c", "d"], [])]);
  assertEquals(plan(wanted, [host(null)], [{ raftGroupId: group, epoch: 1 }]), [erase]);
});

Deno.test("a replica of an obsolete epoch is set aside, or continues in the next epoch", () => {
  const abandon = { kind: "abandon", raftGroupId: group, epoch: 2 } as const;
  const continueInNewEpoch = {
    kind: "continue_in_new_epoch",
    raftGroupId: group,
    epoch: 2,
  } as const;
  for (const hosted of [host(null), host(null, { open: false }), host(lead(["a", "b"]))]) {
    assertEquals(plan([want(["a", "b", "c"], 2)], [hosted]), [abandon]);
    assertEquals(plan([want(["b", "c", "d"], 2)], [hosted]), [abandon]);
    assertEquals(plan([], [hosted], [{ raftGroupId: group, epoch: 2 }]), [abandon]);
    const recovered = { ...want(["a", "b", "c"], 2), recovery: { endOffset: 9 } };
    assertEquals(plan([recovered], [hosted]), [continueInNewEpoch]);
  }
});

Deno.test("a replica of a later epoch than the assigned one is left unchanged", () => {
  const later = host(lead(["a", "b", "c"]), { epoch: 2 });
  assertEquals(plan([want(["a", "b", "d"])], [later]), []);
  assertEquals(plan([], [later], [{ raftGroupId: group, epoch: 1 }]), []);
});

Deno.test("a leader replaces a voter by adding a learner, waiting for it, and making one joint change", () => {
  const wanted = [want(["a", "b", "d"])];
  const steps: [LeaderView, readonly Action[]][] = [
    [lead(["a", "b", "c"]), [change(["a", "b", "c"], ["d"])]],
    [lead(["a", "b", "c"], { learners: ["d"], committed: false }), []],
    [lead(["a", "b", "c"], { learners: ["d"] }), []],
    [lead(["a", "b", "c"], { learners: ["d"], caughtUp: ["b", "d"] }), [
      change(["a", "b", "d"], []),
    ]],
    [lead(["a", "b", "d"], { outgoing: ["a", "b", "c"] }), []],
    [lead(["a", "b", "d"], { caughtUp: ["b", "d"] }), []],
  ];
  for (const [leading, actions] of steps) assertEquals(plan(wanted, [host(leading)]), actions);
});

Deno.test("surplus voters and unassigned learners are removed", () => {
  for (
    const leading of [
      lead(["a", "b", "c", "d"], { caughtUp: ["b", "c"] }),
      lead(["a", "b", "c"], { learners: ["d"] }),
    ]
  ) {
    assertEquals(plan([want(["a", "b", "c"])], [host(leading)]), [change(["a", "b", "c"], [])]);
  }
});

Deno.test("a changed assignment replaces a learner before it has become a voter", () => {
  const leading = lead(["a", "b", "c"], { learners: ["d"], caughtUp: ["d"] });
  assertEquals(plan([want(["a", "b", "e"])], [host(leading)]), [change(["a", "b", "c"], ["e"])]);
});

Deno.test("leadership moves to the preferred leader once it has caught up, and not before", () => {
  const wanted = [want(["b", "a", "c"])];
  assertEquals(plan(wanted, [host(lead(["a", "b", "c"], { caughtUp: ["b"] }))]), [
    { kind: "transfer_leadership", raftGroupId: group, to: "b" },
  ]);
  assertEquals(plan(wanted, [host(lead(["a", "b", "c"], { caughtUp: ["c"] }))]), []);
  const changing = lead(["a", "b", "d"], { learners: ["c"], caughtUp: ["b"] });
  assertEquals(plan(wanted, [host(changing)]), [], "not while the members change");
});

Deno.test("executing the plan repeatedly reaches the assigned membership from any state", () => {
  const ids = ["a", "b", "c", "d", "e", "f"];
  for (let seed = 0; seed < 300; seed += 1) {
    const random = new Prng(seed);
    const replicas = random.shuffled(ids).slice(0, 1 + seed % 3);
    let leading = lead(random.shuffled(ids).slice(0, random.between(1, 5)));
    let steps = 0;
    for (; steps < 10; steps += 1) {
      const [action] = plan([want(replicas)], [host(leading)]);
      const members = [...leading.voters, ...leading.learners];
      if (action === undefined && members.every((id) => leading.caughtUp.includes(id))) break;
      if (action?.kind === "transfer_leadership") break;
      if (action?.kind === "change_members") {
        assert(action.learners.every((id) => !action.voters.includes(id)));
        const fresh = action.voters.filter((id) => !leading.voters.includes(id));
        assert(fresh.every((id) => leading.caughtUp.includes(id)), "a voter was level before");
        leading = lead(action.voters, { learners: action.learners });
      }
      leading = { ...leading, caughtUp: [...leading.voters, ...leading.learners] };
    }
    assert(steps < 10, `seed ${seed} comes to rest`);
    const voters = votersOf(replicas);
    assertEquals([...leading.voters].sort(), [...voters].sort());
    assertEquals(leading.learners, replicas.filter((id) => !voters.includes(id)));
  }
});

Deno.test("the second of two replicas is a learner, and a third replica makes three voters in one change", () => {
  const steps: [string, LeaderView, readonly Action[]][] = [
    ["ab", lead(["a"]), [change(["a"], ["b"])]],
    ["ab", lead(["a"], { learners: ["b"] }), []],
    ["abc", lead(["a"], { learners: ["b"], caughtUp: ["b"] }), [change(["a"], ["b", "c"])]],
    ["abc", lead(["a"], { learners: ["b", "c"], caughtUp: ["b"] }), []],
    ["abc", lead(["a"], { learners: ["b", "c"], caughtUp: ["b", "c"] }), [
      change(["a", "b", "c"], []),
    ]],
    ["ba", lead(["a"], { learners: ["b"] }), []],
    ["ba", lead(["a"], { learners: ["b"], caughtUp: ["b"] }), [change(["b"], ["a"])]],
    ["ba", lead(["a", "b", "c"], { caughtUp: ["c"] }), []],
  ];
  for (const [replicas, leading, actions] of steps) {
    assertEquals(plan([want([...replicas])], [host(leading)]), actions, replicas);
  }
});

Deno.test("five voters become three only when all three have caught up", () => {
  const step = (caughtUp: string[]) =>
    plan([want([..."abc"])], [host(lead([..."abcde"], { caughtUp }))]);
  assertEquals(step([..."bde"]), []);
  assertEquals(step([..."bc"]), [change([..."abc"], [])]);
});

Deno.test("of five replicas, one replacement votes without waiting for the other", () => {
  const step = (caughtUp: string[]) =>
    plan([want([..."abcfg"])], [host(lead([..."abcde"], { learners: [..."fg"], caughtUp }))]);
  assertEquals(step([..."bcf"]), [change([..."abcef"], ["g"])]);
  assertEquals(step([..."bcdef"]), [], "the departing voters still work");
});
