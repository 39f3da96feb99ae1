/** These tests check that empty nodes bootstrap exactly one cluster or join an existing one. */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { createLogger } from "../../../lib/base/logging/logger.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { encodeMembership, NO_MEMBERS } from "../../../lib/consensus/raft/membership.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  Bootstrap,
  type BootstrapRecord,
  type BootstrapStore,
  HELLO_METHOD,
  PREPARE_METHOD,
} from "../../../lib/consensus/node/bootstrap.ts";
import { JOIN_METHOD, joinCodec, joinResponseCodec } from "../../../lib/consensus/node/protocol.ts";
import { SimClock } from "../../../lib/verify/sim/clock.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { codeOf } from "../../support/refusals.ts";

const PEERS = ["a1", "a2", "a3"].map((name) => ({ name, address: `${name}:1` }));

/** The bootstrap state that survives a crash. */
class Store implements BootstrapStore {
  cluster: string | null = null;
  stored: BootstrapRecord | null = null;

  constructor(readonly replicaId: string) {}

  bootstrapRecord(): BootstrapRecord | null {
    return this.stored;
  }
  prepare(founding: BootstrapRecord): void {
    this.stored = founding;
  }
  becomeMember(cluster: string): void {
    assert(this.cluster === null || this.cluster === cluster, "a cluster is never changed");
    this.cluster = cluster;
  }
  isMember(): boolean {
    return this.cluster !== null;
  }
}

interface Member {
  readonly name: string;
  store: Store;
  bootstrap: Bootstrap;
  process: SimProcess;
}

/**
 * Three nodes whose calls may be lost, and which may crash and return with or without their data.
 */
class World extends VirtualTime {
  readonly members = new Map<string, Member>();
  readonly joined: string[] = [];
  /** The member ids that the leader reported to each node. */
  readonly named = new Map<string, readonly string[]>();
  /** The nodes' log lines, each prefixed with the node's name. */
  readonly log: string[] = [];
  loss = 0;
  /** The node that accepts join requests. All other members redirect to it. */
  leader: string | null = null;
  private clusters = 0;

  constructor(readonly random = new Prng(1)) {
    super(60_000);
  }

  start(
    name: string,
    store = new Store(`${name}-${this.random.below(1e9)}`),
    peers = PEERS,
    role = "bank",
  ): Member {
    const process = new SimProcess(this.scheduler, name);
    const clock = new SimClock(process);
    const write = (line: string) => this.log.push(`${name} ${line}`);
    const bootstrap = new Bootstrap({
      becomeMember: (cluster) => store.becomeMember(cluster),
      role,
      clock,
      logger: createLogger({ level: "info", format: "text", clock, write }),
      caller: { call: (address, method, params) => this.call(name, address, method, params) },
      store,
      self: () => ({ name, address: `${name}:1` }),
      peers,
      newClusterId: () => `cluster${++this.clusters}`,
      levelOf: () => 1,
      stopped: () => !process.alive,
      onMembers: (nodes) => this.named.set(name, Object.keys(nodes)),
      onPeer: () => {},
    });
    const member = { name, store, bootstrap, process };
    this.members.set(name, member);
    void bootstrap.run();
    return member;
  }

  crash(name: string): Store {
    const member = this.members.get(name)!;
    member.process.kill();
    this.members.delete(name);
    return member.store;
  }

  get all(): Member[] {
    return [...this.members.values()];
  }

  async allAreMembers(): Promise<void> {
    await this.until("all are members", () => this.all.every(({ store }) => store.isMember()));
  }

  async assertNoBootstrap(): Promise<void> {
    await this.scheduler.runUntil(30_000);
    assert(this.all.every(({ store }) => !store.isMember() && store.bootstrapRecord() === null));
  }

  /** Restarts a member without its data and waits until it is admitted. */
  async wipe(name: string): Promise<Store> {
    this.crash(name);
    const { store } = this.start(name);
    await this.until(`${name} has joined`, () => store.isMember());
    assert(this.joined.includes(store.replicaId));
    return store;
  }

  private async call(caller: string, address: string, method: string, params: Packable) {
    await new Promise<void>((resolve) => this.scheduler.after(1, "call", resolve));
    if (this.random.chance(this.loss)) throw new TrilogError("unavailable", "Cannot call: lost");
    const member = this.members.get(address.split(":")[0]);
    if (member === undefined) throw new TrilogError("unavailable", "Cannot call: no process there");
    const answer = this.answer(caller, member, method, params);
    if (this.random.chance(this.loss)) {
      throw new TrilogError("deadline_exceeded", "Cannot call: answer lost");
    }
    return answer;
  }

  private answer(caller: string, member: Member, method: string, params: Packable): Packable {
    if (method === HELLO_METHOD) return member.bootstrap.hello({ name: caller, role: "peer" });
    if (method === PREPARE_METHOD) return member.bootstrap.prepare(params);
    assertEquals(method, JOIN_METHOD);
    if (this.leader !== null && this.leader !== member.name) {
      const leader = `${this.leader}:1`;
      throw new TrilogError("not_leader", "Cannot take in: not the leader", { leader });
    }
    this.joined.push(joinCodec.decode(params, "join").replicaId);
    const nodes = { [member.store.replicaId]: { name: member.name, address: `${member.name}:1` } };
    const membership = { ...NO_MEMBERS, voters: [member.store.replicaId], nodes };
    return joinResponseCodec.encode({ membership: encodeMembership(membership) });
  }
}

async function bootstrapped(): Promise<World> {
  const world = new World();
  for (const { name } of PEERS) world.start(name);
  await world.allAreMembers();
  return world;
}

Deno.test("three empty nodes bootstrap one cluster with all of them as voters", async () => {
  const world = await bootstrapped();
  const ids = world.all.map(({ store }) => store.replicaId).sort();
  for (const { store } of world.all) {
    assertEquals(store.cluster, "cluster1");
    assertEquals(store.stored?.membership.voters, ids);
  }
});

Deno.test("no node bootstraps while one of --peers is missing", async () => {
  const world = new World();
  world.start("a1");
  world.start("a2");
  await world.assertNoBootstrap();
  world.start("a3");
  await world.allAreMembers();
});

Deno.test("a prepare request is refused by a member, and by a node that it does not list", async () => {
  const world = await bootstrapped();
  const { bootstrap, store } = world.members.get("a2")!;
  const before = store.bootstrapRecord();
  const foundingOf = (voter: string) => {
    const nodes = { [voter]: { name: "a2", address: "a2:1" } };
    return ["another", encodeMembership({ ...NO_MEMBERS, voters: [voter], nodes })];
  };
  const refusal = (node: Bootstrap, voter: string) => codeOf(() => node.prepare(foundingOf(voter)));
  assertEquals(refusal(bootstrap, store.replicaId), "wrong_cluster");
  assertEquals([store.bootstrapRecord(), store.cluster], [before, "cluster1"]);
  const blank = new World().start("a1");
  assertEquals(refusal(blank.bootstrap, "another"), "invalid_membership");
  assertEquals(blank.store.bootstrapRecord(), null);
});

Deno.test("nodes whose --peers differ do not bootstrap, and each logs why", async () => {
  const world = new World();
  const two = PEERS.slice(0, 2);
  world.start("a1", undefined, two);
  world.start("a2");
  world.start("a3");
  await world.assertNoBootstrap();
  const countLogged = (name: string, text: string) =>
    world.log.filter((line) => line.startsWith(`${name} `) && line.includes(text)).length;
  const differ =
    "--peers must name the same nodes everywhere: this node lists a1,a2,a3, but a1 lists a1,a2";
  assertEquals(
    [countLogged("a2", differ), countLogged("a3", differ)],
    [1, 1],
    "once, not ten times a second",
  );
  assertEquals(countLogged("a1", "this node lists a1,a2, but a2 lists a1,a2,a3"), 1);
  assertEquals(
    countLogged("a1", "a3 lists this node in its --peers, but this node's --peers does not"),
    1,
  );
});

Deno.test("nodes of different roles that list each other neither bootstrap nor join", async () => {
  const world = new World();
  world.start("a1");
  world.start("a2");
  world.start("a3", undefined, PEERS, "kv");
  await world.assertNoBootstrap();
  const reason = "waiting for a3: it has the role kv, but this node has the role bank";
  assert(world.log.some((line) => line.startsWith("a1 ") && line.includes(reason)));
});

Deno.test("a waiting node logs which peer it waits for, at which address, and why", async () => {
  const world = new World();
  const { bootstrap } = world.start("a1");
  world.start("a2");
  await world.scheduler.runUntil(2_000);
  const reason = "waiting for a3 at a3:1 (no process there)";
  const line = world.log.find((line) => line.includes(reason));
  assert(line !== undefined, world.log.join("\n"));
  assertEquals(String(bootstrap.waitingFor), reason);
});

Deno.test("an empty node follows redirects to a leader that is not in its --peers", async () => {
  const world = await bootstrapped();
  const store = new Store("a4-1");
  store.becomeMember("cluster1");
  world.start("a4", store);
  world.leader = "a4";
  await world.wipe("a3");
  assertEquals(world.named.get("a3"), ["a4-1"], "it can answer the leader");
});

Deno.test("an empty node that finds a member joins and never bootstraps, even if that member joined later", async () => {
  const world = await bootstrapped();
  for (const { name } of PEERS) {
    const store = await world.wipe(name);
    assertEquals([store.cluster, store.bootstrapRecord()], ["cluster1", null]);
  }
});

Deno.test("with lost frames, crashes and wiped nodes there is still one cluster", async () => {
  for (let seed = 1; seed <= 60; seed += 1) {
    const world = new World(new Prng(seed));
    world.loss = 0.3;
    for (const { name } of PEERS) world.start(name);
    for (let round = 0; round < 6; round += 1) {
      await world.run(world.random.below(400));
      const { name } = world.random.pick(PEERS);
      const store = world.crash(name);
      // A node is wiped only if it is not a member yet. It becomes a member only after all nodes
      // are prepared.
      const wiped = world.random.chance(0.3) && !store.isMember();
      world.start(name, wiped ? undefined : store);
    }
    world.loss = 0;
    await world.allAreMembers();
    const clusters = new Set(world.all.map(({ store }) => store.cluster));
    assertEquals(clusters.size, 1, `seed ${seed}`);
  }
});

for (const isCommitted of [false, true]) {
  const behaviour = isCommitted
    ? "never asks again once its entry is committed, because it may have been removed"
    : "asks again if its new address stays uncommitted";
  Deno.test(`a node ${behaviour}`, async () => {
    const world = await bootstrapped();
    const { bootstrap, store } = world.members.get("a2")!;
    const { membership } = store.stored!;
    const nodes = { ...membership.nodes, [store.replicaId]: { name: "a2", address: "old:1" } };
    const committedMembership = isCommitted ? membership : { ...membership, nodes };
    for (const hasAsked of [false, !isCommitted]) {
      void bootstrap.announce({ membership, committedMembership });
      await world.scheduler.runUntil(world.scheduler.nowMs + 3_000);
      assertEquals(world.joined.includes(store.replicaId), hasAsked);
    }
  });
}
