/** Hundreds of groups on processes that take in a limited number of frames, as a busy machine does. */

import { assert, assertEquals } from "@std/assert";
import type { Packable } from "../../../lib/base/msgpack.ts";
import { type Node, TestCluster } from "./cluster.ts";

/** What a process needs for each frame; those that come meanwhile wait for their turn. */
const FRAME_MS = 0.1;

class Crowd extends TestCluster {
  mayBeAwake = 0;
  /** Of the processes that are slower than others. */
  declare frameMs: ReadonlyMap<string, number> | undefined;

  constructor(count: number, seed = 1) {
    super(3, Array.from({ length: count }, (_, at) => `g${at}`), seed, { quiesceAfterMs: 200 });
  }

  override start(node: Node): void {
    super.start(node);
    const { host, process } = node;
    const take = host.frame.bind(host);
    const waiting: (() => void)[] = [];
    const frameMs = this.frameMs?.get(node.id) ?? FRAME_MS;
    const next = () => {
      waiting.shift()!();
      if (waiting.length > 0) process.after(frameMs, "frame taken", next);
    };
    host.frame = (from: string, group: string, body: Packable) => {
      const kept = structuredClone(body);
      waiting.push(() => take(from, group, kept));
      if (waiting.length === 1) process.after(frameMs, "frame taken", next);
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
   * Waits until every group has a leader, and those that are awake are few: a member that is gone
   * keeps some awake. Looks seldom, for there are many.
   */
  async allRest(withinMs: number): Promise<void> {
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

/** A crowd at rest, with the terms and leaders that its groups have then. */
async function atRest(count: number, withinMs = 10_000) {
  const crowd = new Crowd(count);
  await crowd.allRest(withinMs);
  return { crowd, terms: crowd.terms(), leaders: crowd.leaders() };
}

function sum(terms: readonly number[]): number {
  return terms.reduce((all, term) => all + term, 0);
}

/** A few may be decided by chance, as any election. */
function assertOneEach(elections: number, groups: number): void {
  assert(elections >= groups && elections <= groups * 1.05, `${elections} for ${groups} groups`);
}

Deno.test("hundreds of new groups elect one leader each", async () => {
  const { terms } = await atRest(200);
  assertOneEach(sum(terms), 200);
});

Deno.test("after a kill of all processes each group elects once, and who led before", async () => {
  const { crowd, terms, leaders } = await atRest(200);
  crowd.reboot(crowd.nodes);
  await crowd.allRest(10_000);
  assertOneEach(sum(crowd.terms()) - sum(terms), 200);
  const moved = crowd.leaders().filter((leader, at) => leader !== leaders[at]);
  assert(moved.length <= 10, `${moved.length} have another leader`);
});

Deno.test("after a kill of all processes, who heard of a leader before it could vote leaves it the group", async () => {
  const crowd = new Crowd(0);
  const [late, ...first] = crowd.nodes;
  const groups = Array.from({ length: 300 }, (_, at) => `g${at}`);
  for (const node of first) for (const group of groups) crowd.open(node, group);
  await crowd.run(8_000);
  for (const group of groups) crowd.open(late, group);
  Object.assign(crowd, { groups });
  await crowd.allRest(20_000);
  assert(groups.every((group) => crowd.replica(late, group).raft.vote === null));
  const [terms, leaders] = [crowd.terms(), crowd.leaders()];
  crowd.reboot(crowd.nodes);
  await crowd.allRest(20_000);
  assertEquals([sum(crowd.terms()) - sum(terms), crowd.leaders()], [300, leaders]);
});

Deno.test("a process that starts later and is slower costs each group one term", async () => {
  const { crowd, terms, leaders } = await atRest(600, 20_000);
  for (const node of crowd.nodes) crowd.kill(node);
  const [slow, ...quick] = crowd.nodes;
  crowd.frameMs = new Map([[slow.id, 3 * FRAME_MS]]);
  for (const node of quick) crowd.restart(node);
  // Replicas are opened one after the other, and nothing else happens meanwhile.
  for (const node of quick) node.process.block(4_000);
  await crowd.run(4_400);
  crowd.restart(slow);
  await crowd.allRest(30_000);
  assertEquals(sum(crowd.terms()) - sum(terms), 600);
  const moved = crowd.leaders().filter((leader, at) => leader !== leaders[at]);
  assert(moved.length <= 6, `${moved.length} have another leader`);
});

Deno.test("new groups wake no old ones, and take no leader from them", async () => {
  const { crowd, terms, leaders } = await atRest(100);
  const old = [...crowd.groups];
  const sinceMs = crowd.scheduler.nowMs;
  for (let made = 0; made < 200; made += 10) {
    // The processes are not equally quick.
    for (const node of crowd.nodes) {
      for (let at = 0; at < 10; at += 1) crowd.open(node, `new${made + at}`);
      await crowd.run(20);
    }
  }
  await crowd.allRest(10_000);
  assertEquals([crowd.terms(), crowd.leaders()], [terms, leaders]);
  for (const { host } of crowd.nodes) {
    for (const group of old) assert(host.replica(group)!.awakeSinceMs < sinceMs, group);
  }
});

Deno.test("a process that stands still for a moment keeps its hundreds of groups", async () => {
  const { crowd, terms, leaders } = await atRest(750, 20_000);
  crowd.nodes[0].process.block(580);
  await crowd.run(2_000);
  await crowd.allRest(10_000);
  assertEquals([crowd.terms(), crowd.leaders()], [terms, leaders]);
});

Deno.test("the groups of a process that is lost elect one other leader each", async () => {
  const { crowd, terms, leaders } = await atRest(200);
  const [lost] = crowd.nodes;
  const led = leaders.filter((leader) => leader === lost.id).length;
  crowd.kill(lost);
  crowd.mayBeAwake = 20;
  await crowd.allRest(10_000);
  assertOneEach(sum(crowd.terms()) - sum(terms), led);
  crowd.restart(lost);
  crowd.mayBeAwake = 0;
  await crowd.allRest(10_000);
  assertOneEach(sum(crowd.terms()) - sum(terms), led);
});
