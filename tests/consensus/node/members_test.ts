/**
 * These tests check joins, replacements and removals through the nodes' member services, on virtual
 * time.
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { toTrilogError, TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { transferLeaderships } from "../../../lib/consensus/multiraft/health/leadership_transfer.ts";
import type { Invitations } from "../../../lib/consensus/node/invitations.ts";
import {
  type Growth,
  identitiesOf,
  isMembershipStable,
} from "../../../lib/consensus/node/member_plan.ts";
import { MemberService } from "../../../lib/consensus/node/member_service.ts";
import type { MemberChange, MemberState } from "../../../lib/consensus/node/protocol.ts";
import { SessionMachine } from "../../../lib/consensus/node/sessions.ts";
import { type Node, Register, TestCluster, TIMING } from "../multiraft/cluster.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";
import { rejectsWith } from "../../support/refusals.ts";

const TAKEOVER_MS = 10_000;
const QUIESCENT =
  "Cannot admit n4 yet: the cluster was idle and is waking up. The request will be repeated";

/**
 * A cluster of the members n1 to n3. Other nodes send join requests as `lib/consensus/node/node.ts`
 * does.
 */
class MembershipCluster {
  readonly cluster = new TestCluster(3, ["g"], 1, {
    newMachine: () => new SessionMachine(new Register()),
  });
  private readonly services = new Map<Node, MemberService>();

  constructor(private readonly growth?: Growth) {
    for (const node of this.cluster.nodes) this.addMemberService(node);
  }

  private addMemberService(node: Node): void {
    const replica = () => node.process.alive ? this.cluster.replica(node) : null;
    const { clock } = node;
    const { growth } = this;
    const members = new MemberService({
      ...{ clock, replica, logger: silentLogger },
      rules: { electionTimeoutMs: TIMING.electionTimeoutMs, takeoverMs: TAKEOVER_MS, growth },
      invitations: () => this.invitations(node),
      caller: { call: (address, _, params) => this.call(node, address, params) },
      addressOf: (id) => replica()?.raft.membership.nodes[id]?.address,
      transferLeadership: () => transferLeaderships(node.host.replicas(), () => true),
    });
    this.services.set(node, members);
    const tick = () => {
      members.tick();
      clock.after(100, tick);
    };
    tick();
  }

  invitations(node: Node): Invitations {
    return (this.cluster.replica(node).machine as SessionMachine).invitations;
  }

  private async call(caller: Node, address: string, params: Packable): Promise<Packable> {
    const node = this.cluster.running.find((other) => other.address === address);
    await new Promise<void>((resolve) => this.cluster.scheduler.after(1, "call", resolve));
    if (node === undefined) throw new TrilogError("unavailable", "Cannot call: none is there");
    const response = await this.services.get(node)!.serve(params, new AbortController());
    // A real node closes the connections of a removed member, and refuses its next handshake.
    if (this.cluster.replica(node).raft.membership.nodes[caller.id] === undefined) {
      throw new TrilogError("superseded", `Cannot admit ${caller.id}: it was removed`);
    }
    return response;
  }

  /** Starts a node whose disk is empty. */
  startEmpty(id: string, address = `${id}:1`): Node {
    const node = this.cluster.add(id, address);
    this.addMemberService(node);
    return node;
  }

  get leader(): Node | undefined {
    return this.cluster.leader();
  }

  /** The leader's replica. */
  get replica(): Replica {
    return this.cluster.replica(this.leader!);
  }

  get voters(): readonly string[] {
    return this.replica.raft.membership.voters;
  }

  /** Returns the sorted ids of the members that have or had this name. */
  identities(name: string): readonly string[] {
    return identitiesOf(this.replica.raft.membership, name).sort();
  }

  /** Sends one join request under `name`. Returns the refusal, or null. */
  requestJoin(node: Node, name: string): TrilogError | null {
    const request = { name, replicaId: node.id, address: node.address };
    try {
      this.services.get(this.leader!)!.join(request);
      return null;
    } catch (thrown) {
      return toTrilogError(thrown);
    }
  }

  /** Repeats a node's join request until `done` holds. Returns the distinct refusals. */
  async requestJoinUntil(
    node: Node,
    name: string,
    done: () => boolean,
    withinMs = 8_000,
    everyMs = 500,
  ): Promise<string[]> {
    const refusals = new Set<string>();
    const endMs = this.cluster.nowMs + withinMs;
    while (!done()) {
      assert(this.cluster.nowMs < endMs, `in time; ${[...refusals].join("; ")}`);
      if (this.leader !== undefined) refusals.add(this.requestJoin(node, name)?.message ?? "");
      await this.cluster.run(everyMs);
    }
    return [...refusals].filter((refusal) => refusal !== "");
  }

  begin(change: Partial<MemberChange> & Pick<MemberChange, "action" | "name">, at?: Node) {
    const whole = { address: null, replaces: null, ...change };
    return this.services.get(at ?? this.leader!)!.change(whole, 2_000);
  }

  change(...given: Parameters<MembershipCluster["begin"]>) {
    return this.cluster.settle<MemberState>(this.begin(...given));
  }

  async isSettled(): Promise<void> {
    await this.cluster.until("the membership is settled", () => {
      return this.leader !== undefined && isMembershipStable(this.replica.status());
    });
  }
}

async function started(growth?: Growth): Promise<MembershipCluster> {
  const members = new MembershipCluster(growth);
  await members.cluster.put(await members.cluster.elected(), "first");
  return members;
}

/** Returns a member that is not the leader. */
function follower(members: MembershipCluster): Node {
  return members.cluster.running.find((node) => node !== members.leader)!;
}

/** Repeats a node's join request until it is a learner, and asserts that it is not a voter. */
async function joinAsLearner(members: MembershipCluster, node: Node, name: string): Promise<void> {
  await members.requestJoinUntil(
    node,
    name,
    () => members.identities(name).includes(node.id),
    8_000,
    5,
  );
  assert(!members.voters.includes(node.id), "it is a learner");
}

/** Kills a follower, and admits an empty node as a learner with its address and name. */
async function wiped() {
  const members = await started();
  const old = follower(members);
  members.cluster.kill(old);
  const node = members.startEmpty("x1", old.address);
  await joinAsLearner(members, node, old.id);
  return { club: members, old, node };
}

const isVoter = (members: MembershipCluster, id: string) =>
  members.leader !== undefined && members.voters.includes(id);

Deno.test("an invitation survives its leader, and a snapshot", async () => {
  const members = await started();
  assertEquals(await members.change({ action: "add", name: "n4", address: "n4:1" }), "invited");
  const former = members.leader!;
  await members.cluster.untilCaughtUp();
  members.cluster.kill(former);
  await members.cluster.until("another leads", () => members.leader !== undefined);
  assertEquals(members.invitations(members.leader!).get("n4")?.address, "n4:1");
  const node = members.startEmpty("n4");
  await members.requestJoinUntil(node, "n4", () => isVoter(members, "n4"));
  const copy = new SessionMachine(new Register());
  copy.restore(members.replica.machine.snapshot() as Uint8Array);
  assertEquals(copy.invitations.get("n4")?.address, "n4:1");
});

Deno.test("an invitation expires after ten minutes even without writes, and can be renewed", async () => {
  const members = await started();
  const invite = { action: "add", name: "n4", address: "n4:1" } as const;
  assertEquals(await members.change(invite), "invited");
  await members.cluster.run(11 * 60_000);
  const node = members.startEmpty("n4");
  let refusal = "";
  await members.requestJoinUntil(
    node,
    "n4",
    () => (refusal = members.requestJoin(node, "n4")?.message ?? "") !== QUIESCENT,
  );
  assertMatch(refusal, /no member has that name; add n4=n4:1 first/);
  assertEquals(await members.change(invite), "invited");
  await members.requestJoinUntil(node, "n4", () => isVoter(members, "n4"));
});

Deno.test("several empty processes that exit one after another leave only one identity", async () => {
  for (const ids of [["x1", "x2", "x3"], ["a3", "a2", "a1"], ["x2", "a1", "x1"]]) {
    const members = await started();
    const old = follower(members);
    const { address } = old;
    members.cluster.kill(old);
    for (const [at, id] of ids.entries()) {
      const node = members.startEmpty(id, address);
      if (at === ids.length - 1) {
        await members.requestJoinUntil(node, old.id, () => isVoter(members, id));
        break;
      }
      await joinAsLearner(members, node, old.id);
      members.cluster.kill(node);
    }
    await members.isSettled();
    assertEquals(members.voters.length, 3, `${ids}`);
    assertEquals(members.identities(old.id), [ids[2]]);
  }
});

Deno.test("a holder that returns before the swap keeps its vote and gets its name back", async () => {
  const members = await started();
  const old = follower(members);
  members.cluster.isolate(old);
  const node = members.startEmpty("x1");
  const replace = { action: "replace", name: old.id, address: "x1:1", replaces: old.id } as const;
  await members.change(replace).catch(() => {});
  await members.cluster.run(1_000);
  await members.change(replace);
  await joinAsLearner(members, node, old.id);
  members.cluster.kill(node);
  members.cluster.network.heal();
  await members.requestJoinUntil(
    old,
    old.id,
    () => members.replica.raft.membership.nodes[old.id].name === old.id,
  );
  await members.isSettled();
  assertEquals(members.identities(old.id), [old.id]);
  assertEquals(members.voters.length, 3);
});

Deno.test("a node that asks to join during a membership change is not bound to the cluster yet", async () => {
  const members = await started();
  const old = follower(members);
  members.cluster.kill(old);
  const node = members.startEmpty("x1", old.address);
  await members.cluster.run(1_000);
  const { voters, learners, nodes } = members.replica.raft.membership;
  const moved = { ...nodes, [old.id]: { name: old.id, address: "elsewhere:1" } };
  const change = members.replica.changeMembers({ voters, learners, nodes: moved });
  assertMatch(
    members.requestJoin(node, old.id)?.message ?? "",
    /a membership change is in progress/,
  );
  await members.cluster.settle(change);
});

Deno.test("the next leader continues with a learner that repeats its request", async () => {
  const { club: members, old, node } = await wiped();
  members.cluster.network.cut(members.leader!.id, node.id);
  const former = members.leader!;
  const next = members.cluster.running.find((other) => other !== former && other !== node)!;
  await members.cluster.run(100);
  members.cluster.replica(former).transferLeadership(next.id);
  await members.cluster.until("another leads", () => members.leader === next);
  await members.cluster.elected();
  await members.requestJoinUntil(node, old.id, () => isVoter(members, "x1"));
  await members.isSettled();
  assertEquals(members.identities(old.id), ["x1"]);
});

Deno.test("a paused holder keeps its name against a process at another address until the long timeout", async () => {
  const members = await started();
  const old = follower(members);
  old.process.pause();
  const node = members.startEmpty("x1");
  const askedMs = members.cluster.nowMs;
  const isLearning = () => members.identities(old.id).includes("x1");
  const refusals = await members.requestJoinUntil(node, old.id, isLearning, 2 * TAKEOVER_MS);
  assert(members.cluster.nowMs - askedMs >= TAKEOVER_MS);
  assertMatch(refusals.join(), /unreachable and will be replaced after 10 s/);
});

Deno.test("a name is removed with all its identities, whichever node is asked", async () => {
  const { club: members, old, node } = await wiped();
  members.cluster.kill(node);
  assertEquals(
    await members.change({ action: "remove", name: old.id }, follower(members)),
    "removed",
  );
  assertEquals(members.identities(old.id), []);
  assertEquals(members.voters.length, 2);
});

Deno.test("a command that waits for a learner does not block its removal", async () => {
  const members = await started();
  const node = members.startEmpty("n4");
  await members.change({ action: "add", name: "n4", address: node.address }).catch(() => {});
  await joinAsLearner(members, node, "n4");
  members.cluster.kill(node);
  const adding = members.begin({ action: "add", name: "n4", address: node.address }).catch(
    () => {},
  );
  // This makes the command's checks fall between those of the removal.
  await members.cluster.run(12);
  assertEquals(await members.change({ action: "remove", name: "n4" }), "removed");
  await members.cluster.settle(adding);
});

Deno.test("a removal that has begun is never reported as having failed", async () => {
  const members = await started();
  const [leaving, slow] = members.cluster.nodes.filter((node) => node !== members.leader);
  const removal = members.begin({ action: "remove", name: leaving.id }).catch(toTrilogError);
  await members.cluster.until("it begins", () => !isMembershipStable(members.replica.status()));
  slow.process.pause();
  assertEquals((await members.cluster.settle(removal)).code, "outcome_unknown");
});

Deno.test("a removal succeeds although the removed leader forwards it and is then refused", async () => {
  const members = await started();
  const removal = { action: "remove", name: members.leader!.id } as const;
  assertEquals(await members.change(removal, follower(members)), "removed");
});

Deno.test("a voter that is busy for a second does not have a removal refused", async () => {
  const members = await started();
  const [leaving, busy] = members.cluster.nodes.filter((node) => node !== members.leader);
  busy.process.pause();
  members.cluster.scheduler.after(1_000, "resume", () => busy.process.resume());
  assertEquals(await members.change({ action: "remove", name: leaving.id }), "removed");
});

Deno.test("a leader that is to be removed transfers leadership, and its invitation is revoked", async () => {
  const members = await started();
  await members.change({ action: "add", name: "n4", address: "n4:1" });
  const node = members.startEmpty("n4");
  await members.requestJoinUntil(node, "n4", () => isVoter(members, "n4"));
  members.replica.transferLeadership("n4");
  await members.cluster.until("n4 leads", () => members.leader?.id === "n4");
  await members.cluster.elected();
  assertEquals(await members.change({ action: "remove", name: "n4" }), "removed");
  await members.cluster.until("another leads", () => members.leader !== undefined);
  assertEquals(members.invitations(members.leader!).get("n4"), undefined);
  assertMatch(
    members.requestJoin(node, "n4")?.message ?? "",
    /no member has that name; add n4=n4:1 first/,
  );
});

Deno.test("a retried replacement is recognised, and an existing member cannot replace another", async () => {
  const members = await started();
  const old = follower(members).id;
  const replace = { action: "replace", name: "n4", address: "n4:1", replaces: old } as const;
  assertEquals(await members.change(replace), "invited");
  const node = members.startEmpty("n4");
  await members.requestJoinUntil(node, "n4", () => isVoter(members, "n4"));
  assertEquals(await members.change(replace), "voter", "the old one is still there");
  assertEquals(await members.change({ action: "remove", name: old }), "removed");
  assertEquals(await members.change(replace), "voter", "the old one is gone");
  const present = members.voters.find((id) => id !== "n4" && id !== members.leader!.id)!;
  const wrong = { ...replace, replaces: members.leader!.id };
  for (const name of ["n4", present]) {
    const change = { ...wrong, name, address: `${name}:1` };
    await rejectsWith("invalid_membership", () => members.change(change), "a member already");
  }
  assertEquals(members.voters.length, 3);
});

Deno.test("an interchangeable server replaces a member whether it joins before or after the command", async () => {
  for (const joinsFirst of [true, false]) {
    const members = await started({ replaceAfterMs: 600_000, mayBootstrap: false });
    const old = follower(members).id;
    const replace = { action: "replace", name: "n4", address: "n4:1", replaces: old } as const;
    if (!joinsFirst) assertEquals(await members.change(replace), "invited");
    await joinAsLearner(members, members.startEmpty("n4"), "n4");
    const elsewhere = { ...replace, address: "n4:2" };
    await rejectsWith("invalid_membership", () => members.change(elsewhere), "a member already");
    assertEquals(await members.change(replace), "voter");
    assertEquals(await members.change({ action: "remove", name: old }), "removed");
    assertEquals(await members.change(replace), "voter", "a repeat changes nothing");
    assertEquals(members.voters.length, 3);
    assert(isVoter(members, "n4"));
  }
});

Deno.test("a dead member's name goes to another address by command, and a living one's does not", async () => {
  const members = await started();
  const old = follower(members);
  const node = members.startEmpty("x1");
  const replace = { action: "replace", name: old.id, address: "x1:1", replaces: old.id } as const;
  await assertRejects(() => members.change(replace), TrilogError, "is alive; stop it first");
  members.cluster.kill(old);
  await members.cluster.run(1_000);
  assertEquals(await members.change(replace), "invited");
  await members.requestJoinUntil(node, old.id, () => isVoter(members, "x1"), 3_000);
  await members.isSettled();
  assertEquals(await members.change(replace), "voter", "a repeat replaces nothing");
  assertEquals(members.identities(old.id), ["x1"]);
});
