/** Joins, replacements and removals on virtual time, with the nodes' member services. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { toTrilogError, TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import type { Packable } from "../../../lib/base/msgpack.ts";
import { handOverLeaderships } from "../../../lib/consensus/multiraft/hand_over.ts";
import type { Invitations } from "../../../lib/consensus/node/invitations.ts";
import { type Growth, identitiesOf, isSettled } from "../../../lib/consensus/node/member_plan.ts";
import { MemberService } from "../../../lib/consensus/node/member_service.ts";
import type { MemberChange, MemberState } from "../../../lib/consensus/node/protocol.ts";
import { SessionMachine } from "../../../lib/consensus/node/sessions.ts";
import { type Node, Register, TestCluster, TIMING } from "../multiraft/cluster.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";
import { rejectsWith } from "../../refusals.ts";

const TAKEOVER_MS = 10_000;
const QUIESCENT = "Cannot take in n4 yet: the group was quiescent";

/** Three members n1 to n3; other nodes ask for a place as `lib/consensus/node/node.ts` has them ask. */
class Club {
  readonly cluster = new TestCluster(3, ["g"], 1, {
    newMachine: () => new SessionMachine(new Register()),
  });
  private readonly services = new Map<Node, MemberService>();

  constructor(private readonly growth?: Growth) {
    for (const node of this.cluster.nodes) this.equip(node);
  }

  private equip(node: Node): void {
    const replica = () => node.process.alive ? this.cluster.replica(node) : null;
    const { clock } = node;
    const { growth } = this;
    const members = new MemberService({
      ...{ clock, replica, logger: silentLogger },
      rules: { electionTimeoutMs: TIMING.electionTimeoutMs, takeoverMs: TAKEOVER_MS, growth },
      invitations: () => this.invitations(node),
      caller: { call: (address, _, params) => this.call(address, params) },
      addressOf: (id) => replica()?.raft.membership.nodes[id]?.address,
      handOver: () => handOverLeaderships(node.host.replicas(), () => true),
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

  private async call(address: string, params: Packable): Promise<Packable> {
    const node = this.cluster.running.find((other) => other.address === address);
    await new Promise<void>((resolve) => this.cluster.scheduler.after(1, "call", resolve));
    if (node === undefined) throw new TrilogError("unavailable", "Cannot call: none is there");
    return await this.services.get(node)!.serve(params, new AbortController());
  }

  /** Starts a node whose disk is empty. */
  blank(id: string, address = `${id}:1`): Node {
    const node = this.cluster.add(id, address);
    this.equip(node);
    return node;
  }

  get leader(): Node | undefined {
    return this.cluster.leader();
  }

  /** The leader's. */
  get replica(): Replica {
    return this.cluster.replica(this.leader!);
  }

  get voters(): readonly string[] {
    return this.replica.raft.membership.voters;
  }

  /** Ids of the members that have or had this name, sorted. */
  identities(name: string): readonly string[] {
    return identitiesOf(this.replica.raft.membership, name).sort();
  }

  /** The refusal of one request for a place under `name`, or null. */
  ask(node: Node, name: string): TrilogError | null {
    const request = { name, replicaId: node.id, address: node.address };
    try {
      this.services.get(this.leader!)!.join(request);
      return null;
    } catch (thrown) {
      return toTrilogError(thrown);
    }
  }

  /** Has a node ask again and again until `done`; returns the refusals, each once. */
  async asks(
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
      if (this.leader !== undefined) refusals.add(this.ask(node, name)?.message ?? "");
      await this.cluster.run(everyMs);
    }
    return [...refusals].filter((refusal) => refusal !== "");
  }

  begin(change: Partial<MemberChange> & Pick<MemberChange, "action" | "name">, at?: Node) {
    const whole = { address: null, replaces: null, ...change };
    return this.services.get(at ?? this.leader!)!.change(whole, 2_000);
  }

  change(...given: Parameters<Club["begin"]>) {
    return this.cluster.settle<MemberState>(this.begin(...given));
  }

  async isSettled(): Promise<void> {
    await this.cluster.until("the membership is settled", () => {
      return this.leader !== undefined && isSettled(this.replica.status());
    });
  }
}

async function started(growth?: Growth): Promise<Club> {
  const club = new Club(growth);
  await club.cluster.put(await club.cluster.elected(), "first");
  return club;
}

/** A member that does not lead. */
function follower(club: Club): Node {
  return club.cluster.running.find((node) => node !== club.leader)!;
}

/** Has a node ask until it is a learner; it does not vote then. */
async function learns(club: Club, node: Node, name: string): Promise<void> {
  await club.asks(node, name, () => club.identities(name).includes(node.id), 8_000, 5);
  assert(!club.voters.includes(node.id), "it is a learner");
}

/** A follower's process has ended, and a blank one learns at its address under its name. */
async function wiped() {
  const club = await started();
  const old = follower(club);
  club.cluster.kill(old);
  const node = club.blank("x1", old.address);
  await learns(club, node, old.id);
  return { club, old, node };
}

const isIn = (club: Club, id: string) => club.leader !== undefined && club.voters.includes(id);

Deno.test("an invitation survives its leader, and a snapshot", async () => {
  const club = await started();
  assertEquals(await club.change({ action: "add", name: "n4", address: "n4:1" }), "invited");
  const former = club.leader!;
  await club.cluster.level();
  club.cluster.kill(former);
  await club.cluster.until("another leads", () => club.leader !== undefined);
  assertEquals(club.invitations(club.leader!).get("n4")?.address, "n4:1");
  const node = club.blank("n4");
  await club.asks(node, "n4", () => isIn(club, "n4"));
  const copy = new SessionMachine(new Register());
  copy.restore(club.replica.machine.snapshot() as Uint8Array);
  assertEquals(copy.invitations.get("n4")?.address, "n4:1");
});

Deno.test("an invitation ends after ten minutes also where nothing is written, and can be repeated", async () => {
  const club = await started();
  const invite = { action: "add", name: "n4", address: "n4:1" } as const;
  assertEquals(await club.change(invite), "invited");
  await club.cluster.run(11 * 60_000);
  const node = club.blank("n4");
  let refusal = "";
  await club.asks(node, "n4", () => (refusal = club.ask(node, "n4")?.message ?? "") !== QUIESCENT);
  assertMatch(refusal, /no member has that name; add n4=n4:1 first/);
  assertEquals(await club.change(invite), "invited");
  await club.asks(node, "n4", () => isIn(club, "n4"));
});

Deno.test("processes with empty disks that end one after the other leave one identity in the end", async () => {
  for (const ids of [["x1", "x2", "x3"], ["a3", "a2", "a1"], ["x2", "a1", "x1"]]) {
    const club = await started();
    const old = follower(club);
    const { address } = old;
    club.cluster.kill(old);
    for (const [at, id] of ids.entries()) {
      const node = club.blank(id, address);
      if (at === ids.length - 1) {
        await club.asks(node, old.id, () => isIn(club, id));
        break;
      }
      await learns(club, node, old.id);
      club.cluster.kill(node);
    }
    await club.isSettled();
    assertEquals(club.voters.length, 3, `${ids}`);
    assertEquals(club.identities(old.id), [ids[2]]);
  }
});

Deno.test("a holder that returns before the swap keeps its vote and gets its name back", async () => {
  const club = await started();
  const old = follower(club);
  club.cluster.isolate(old);
  const node = club.blank("x1");
  const replace = { action: "replace", name: old.id, address: "x1:1", replaces: old.id } as const;
  await club.change(replace).catch(() => {});
  await club.cluster.run(1_000);
  await club.change(replace);
  await learns(club, node, old.id);
  club.cluster.kill(node);
  club.cluster.network.heal();
  await club.asks(old, old.id, () => club.replica.raft.membership.nodes[old.id].name === old.id);
  await club.isSettled();
  assertEquals(club.identities(old.id), [old.id]);
  assertEquals(club.voters.length, 3);
});

Deno.test("a node that asks while the members are changing is not bound to the cluster yet", async () => {
  const club = await started();
  const old = follower(club);
  club.cluster.kill(old);
  const node = club.blank("x1", old.address);
  await club.cluster.run(1_000);
  const { voters, learners, nodes } = club.replica.raft.membership;
  const moved = { ...nodes, [old.id]: { name: old.id, address: "elsewhere:1" } };
  const change = club.replica.changeMembers({ voters, learners, nodes: moved });
  assertMatch(club.ask(node, old.id)?.message ?? "", /the members are changing/);
  await club.cluster.settle(change);
});

Deno.test("the next leader goes on with a learner that asks again", async () => {
  const { club, old, node } = await wiped();
  club.cluster.network.cut(club.leader!.id, node.id);
  const former = club.leader!;
  const next = club.cluster.running.find((other) => other !== former && other !== node)!;
  await club.cluster.run(100);
  club.cluster.replica(former).transferLeadership(next.id);
  await club.cluster.until("another leads", () => club.leader === next);
  await club.cluster.elected();
  await club.asks(node, old.id, () => isIn(club, "x1"));
  await club.isSettled();
  assertEquals(club.identities(old.id), ["x1"]);
});

Deno.test("a paused holder keeps its name from a process elsewhere until a long silence", async () => {
  const club = await started();
  const old = follower(club);
  old.process.pause();
  const node = club.blank("x1");
  const askedMs = club.cluster.nowMs;
  const isLearning = () => club.identities(old.id).includes("x1");
  const refusals = await club.asks(node, old.id, isLearning, 2 * TAKEOVER_MS);
  assert(club.cluster.nowMs - askedMs >= TAKEOVER_MS);
  assertMatch(refusals.join(), /silent, and is replaced after 10 s/);
});

Deno.test("a name is removed with all its identities, whichever node is asked", async () => {
  const { club, old, node } = await wiped();
  club.cluster.kill(node);
  assertEquals(await club.change({ action: "remove", name: old.id }, follower(club)), "removed");
  assertEquals(club.identities(old.id), []);
  assertEquals(club.voters.length, 2);
});

Deno.test("a command that waits for a learner does not hold its removal up", async () => {
  const club = await started();
  const node = club.blank("n4");
  await club.change({ action: "add", name: "n4", address: node.address }).catch(() => {});
  await learns(club, node, "n4");
  club.cluster.kill(node);
  const adding = club.begin({ action: "add", name: "n4", address: node.address }).catch(() => {});
  // Its looks fall between those of the removal.
  await club.cluster.run(12);
  assertEquals(await club.change({ action: "remove", name: "n4" }), "removed");
  await club.cluster.settle(adding);
});

Deno.test("a voter that is busy for a second does not have a removal refused", async () => {
  const club = await started();
  const [leaving, busy] = club.cluster.nodes.filter((node) => node !== club.leader);
  busy.process.pause();
  club.cluster.scheduler.after(1_000, "resume", () => busy.process.resume());
  assertEquals(await club.change({ action: "remove", name: leaving.id }), "removed");
});

Deno.test("a leader that is to be removed hands over, and its invitation ends with it", async () => {
  const club = await started();
  await club.change({ action: "add", name: "n4", address: "n4:1" });
  const node = club.blank("n4");
  await club.asks(node, "n4", () => isIn(club, "n4"));
  club.replica.transferLeadership("n4");
  await club.cluster.until("n4 leads", () => club.leader?.id === "n4");
  await club.cluster.elected();
  assertEquals(await club.change({ action: "remove", name: "n4" }), "removed");
  await club.cluster.until("another leads", () => club.leader !== undefined);
  assertEquals(club.invitations(club.leader!).get("n4"), undefined);
  assertMatch(club.ask(node, "n4")?.message ?? "", /no member has that name; add n4=n4:1 first/);
});

Deno.test("a repeat of a replacement is recognised, and a member replaces none", async () => {
  const club = await started();
  const old = follower(club).id;
  const replace = { action: "replace", name: "n4", address: "n4:1", replaces: old } as const;
  assertEquals(await club.change(replace), "invited");
  const node = club.blank("n4");
  await club.asks(node, "n4", () => isIn(club, "n4"));
  assertEquals(await club.change(replace), "voter", "the old one is still there");
  assertEquals(await club.change({ action: "remove", name: old }), "removed");
  assertEquals(await club.change(replace), "voter", "the old one is gone");
  const present = club.voters.find((id) => id !== "n4" && id !== club.leader!.id)!;
  const wrong = { ...replace, replaces: club.leader!.id };
  for (const name of ["n4", present]) {
    const change = { ...wrong, name, address: `${name}:1` };
    await rejectsWith("invalid_membership", () => club.change(change), "a member already");
  }
  assertEquals(club.voters.length, 3);
});

Deno.test("an equal server replaces a member whether it joins before or after the command", async () => {
  for (const joinsFirst of [true, false]) {
    const club = await started({ replaceAfterMs: 600_000, mayFound: false });
    const old = follower(club).id;
    const replace = { action: "replace", name: "n4", address: "n4:1", replaces: old } as const;
    if (!joinsFirst) assertEquals(await club.change(replace), "invited");
    await learns(club, club.blank("n4"), "n4");
    const elsewhere = { ...replace, address: "n4:2" };
    await rejectsWith("invalid_membership", () => club.change(elsewhere), "a member already");
    assertEquals(await club.change(replace), "voter");
    assertEquals(await club.change({ action: "remove", name: old }), "removed");
    assertEquals(await club.change(replace), "voter", "a repeat changes nothing");
    assertEquals(club.voters.length, 3);
    assert(isIn(club, "n4"));
  }
});

Deno.test("a dead member's name goes to another address by command, and a living one's does not", async () => {
  const club = await started();
  const old = follower(club);
  const node = club.blank("x1");
  const replace = { action: "replace", name: old.id, address: "x1:1", replaces: old.id } as const;
  await assertRejects(() => club.change(replace), TrilogError, "is alive; stop it first");
  club.cluster.kill(old);
  await club.cluster.run(1_000);
  assertEquals(await club.change(replace), "invited");
  await club.asks(node, old.id, () => isIn(club, "x1"), 3_000);
  await club.isSettled();
  assertEquals(await club.change(replace), "voter", "a repeat replaces nothing");
  assertEquals(club.identities(old.id), ["x1"]);
});
