/**
 * These tests run hundreds of groups on processes that can handle only a limited rate of frames,
 * like a busy machine.
 */

import { assert, assertEquals } from "@std/assert";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { type Node, TestCluster } from "./cluster.ts";

/** The time that a process needs for each frame. Frames that arrive meanwhile are queued. */
const FRAME_MS = 0.1;

class ManyGroupsCluster extends TestCluster {
  mayBeAwake = 0;
  /** The time per frame of the processes that are slower than the others. */
  declare frameMs: ReadonlyMap<string, number> | undefined;

  constructor(count: number, seed = 1) {
    super(3, Array.from({ length: count }, (_, at) => `g${at}`), seed, { quiesceAfterMs: 200 });
  }

  override start(node: Node): void {
    super.start(node);
    const { host, process } = node;
    const take = host.frame.bind(host);
    const waiting: (() => void)[] = [];
    const frameMs = () => this.frameMs?.get(node.id) ?? FRAME_MS;
    const next = () => {
      waiting.shift()!();
      if (waiting.length > 0) process.after(frameMs(), "frame taken", next);
    };
    host.frame = (from: string, group: string, body: Packable) => {
      const kept = structuredClone(body);
      waiting.push(() => take(from, group, kept));
      if (waiting.length === 1) process.after(frameMs(), "frame taken", next);
    };
  }

  terms(): number[] {
    return this.groups.map((group) =>
      Math.max(...this.running.map((node) => this.replica(node, group).raft.term))
    );
  }

  leaders(): (string | undefined)[] {
    return this.groups.map((group) => this.leader(group)?.id);
  }

  /**
   * Waits until every group has a leader and nearly all are quiescent. A member that is down keeps
   * a few awake. It polls rarely because there are many groups.
   */
  async untilAllQuiescent(withinMs: number): Promise<void> {
    const untilMs = this.scheduler.nowMs + withinMs;
    const isThere = (leader: string | null) => this.running.some(({ id }) => id === leader);
    const rest = () =>
      this.running.every(({ host }) => {
        const replicas = [...host.replicas()];
        return replicas.every(({ raft }) => isThere(raft.leader)) &&
          replicas.filter(({ quiescent }) => !quiescent).length <= this.mayBeAwake;
      });
    while (!rest()) {
      assert(this.scheduler.nowMs < untilMs, "some group does not rest");
      await this.run(100);
    }
  }
}

/** Returns a quiescent cluster with the current terms and leaders of its groups. */
async function quiescentCluster(count: number, withinMs = 10_000) {
  const cluster = new ManyGroupsCluster(count);
  await cluster.untilAllQuiescent(withinMs);
  return { crowd: cluster, terms: cluster.terms(), leaders: cluster.leaders() };
}

function sum(terms: readonly number[]): number {
  return terms.reduce((all, term) => all + term, 0);
}

/** Asserts about one election per group. A few need a second one by chance. */
function assertOneEach(elections: number, groups: number): void {
  assert(elections >= groups && elections <= groups * 1.05, `${elections} for ${groups} groups`);
}

Deno.test("hundreds of new groups elect one leader each", async () => {
  const { terms } = await quiescentCluster(200);
  assertOneEach(sum(terms), 200);
});

Deno.test("a process without peers elects its leaders without waiting for groups to quiesce", async () => {
  const groups = Array.from({ length: 200 }, (_, at) => `g${at}`);
  const cluster = new TestCluster(1, groups, 1, { quiesceAfterMs: 1_000 });
  const countLeaders = () => groups.filter((group) => cluster.leader(group)).length;
  await cluster.elected("g0");
  await cluster.run(500);
  assertEquals(countLeaders(), groups.length);
  cluster.reboot(cluster.nodes);
  await cluster.elected("g0");
  await cluster.run(500);
  assertEquals(countLeaders(), groups.length);
});

Deno.test("after all processes are killed, each group elects its previous leader in one term", async () => {
  const { crowd: cluster, terms, leaders } = await quiescentCluster(200);
  cluster.reboot(cluster.nodes);
  await cluster.untilAllQuiescent(10_000);
  assertOneEach(sum(cluster.terms()) - sum(terms), 200);
  const moved = cluster.leaders().filter((leader, at) => leader !== leaders[at]);
  assert(moved.length <= 10, `${moved.length} have another leader`);
});

Deno.test("after all processes are killed, a replica that followed a leader without voting defers to it", async () => {
  const cluster = new ManyGroupsCluster(0);
  const [late, ...first] = cluster.nodes;
  const groups = Array.from({ length: 300 }, (_, at) => `g${at}`);
  for (const node of first) for (const group of groups) cluster.open(node, group);
  await cluster.run(8_000);
  for (const group of groups) cluster.open(late, group);
  Object.assign(cluster, { groups });
  await cluster.untilAllQuiescent(20_000);
  assert(groups.every((group) => cluster.replica(late, group).raft.vote === null));
  const [terms, leaders] = [cluster.terms(), cluster.leaders()];
  cluster.reboot(cluster.nodes);
  await cluster.untilAllQuiescent(20_000);
  assertEquals([sum(cluster.terms()) - sum(terms), cluster.leaders()], [300, leaders]);
});

Deno.test("a process that starts later and is slower costs each group one term", async () => {
  const { crowd: cluster, terms, leaders } = await quiescentCluster(600, 20_000);
  for (const node of cluster.nodes) cluster.kill(node);
  const [slow, ...quick] = cluster.nodes;
  cluster.frameMs = new Map([[slow.id, 3 * FRAME_MS]]);
  for (const node of quick) cluster.restart(node);
  // Replicas are opened one after the other, and nothing else happens meanwhile.
  for (const node of quick) node.process.block(4_000);
  await cluster.run(4_400);
  cluster.restart(slow);
  await cluster.untilAllQuiescent(30_000);
  assertEquals(sum(cluster.terms()) - sum(terms), 600);
  const moved = cluster.leaders().filter((leader, at) => leader !== leaders[at]);
  assert(moved.length <= 6, `${moved.length} have another leader`);
});

Deno.test("new groups neither wake existing groups nor change their leaders", async () => {
  const { crowd: cluster, terms, leaders } = await quiescentCluster(100);
  const old = [...cluster.groups];
  const sinceMs = cluster.scheduler.nowMs;
  for (let made = 0; made < 200; made += 10) {
    // The processes are not equally quick.
    for (const node of cluster.nodes) {
      for (let at = 0; at < 10; at += 1) cluster.open(node, `new${made + at}`);
      await cluster.run(20);
    }
  }
  await cluster.untilAllQuiescent(10_000);
  assertEquals([cluster.terms(), cluster.leaders()], [terms, leaders]);
  for (const { host } of cluster.nodes) {
    for (const group of old) assert(host.replica(group)!.awakeSinceMs < sinceMs, group);
  }
});

Deno.test("a process that stalls briefly keeps the leadership of its hundreds of groups", async () => {
  const { crowd: cluster, terms, leaders } = await quiescentCluster(750, 20_000);
  cluster.nodes[0].process.block(580);
  await cluster.run(2_000);
  await cluster.untilAllQuiescent(10_000);
  assertEquals([cluster.terms(), cluster.leaders()], [terms, leaders]);
});

Deno.test("starved processes keep the leadership of hundreds of groups that all get writes", async () => {
  const { crowd: cluster, terms, leaders } = await quiescentCluster(200);
  // A process that runs in short slices also has cold caches.
  cluster.frameMs = new Map(cluster.nodes.map(({ id }) => [id, 10 * FRAME_MS]));
  let failures = 0;
  for (const group of [...cluster.groups, ...cluster.groups]) {
    const replica = cluster.replica(cluster.leader(group)!, group);
    const write = () => void replica.propose(new Uint8Array(1)).then(write, () => failures += 1);
    write();
  }
  for (let slice = 0; slice < 200; slice += 1) {
    for (const { process } of cluster.nodes) process.block(60);
    await cluster.run(70);
  }
  assertEquals([failures, cluster.terms(), cluster.leaders()], [0, terms, leaders]);
});

Deno.test("each group of a lost process elects one new leader", async () => {
  const { crowd: cluster, terms, leaders } = await quiescentCluster(200);
  const [lost] = cluster.nodes;
  const led = leaders.filter((leader) => leader === lost.id).length;
  cluster.kill(lost);
  cluster.mayBeAwake = 20;
  await cluster.untilAllQuiescent(10_000);
  assertOneEach(sum(cluster.terms()) - sum(terms), led);
  cluster.restart(lost);
  cluster.mayBeAwake = 0;
  await cluster.untilAllQuiescent(10_000);
  assertOneEach(sum(cluster.terms()) - sum(terms), led);
});
