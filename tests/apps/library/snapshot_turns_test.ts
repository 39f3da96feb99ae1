/** These tests check on virtual time that members take turns at snapshots that block them. */

import { assert, assertEquals } from "@std/assert";
import { MAX_TURN_MS, TurnQueue } from "../../../lib/apps/library/turn_queue.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { VirtualMembers } from "./virtual_members.ts";
import { ELECTION_TIMEOUT_MS } from "./virtual_options.ts";

const BLOCK_MS = 10_000;

/** Returns members whose snapshots block them, and the list to which each snapshot is added. */
async function blockingMembers(seed, names, blockMs = BLOCK_MS, methods = {}) {
  const snapshots = [];
  const members = new VirtualMembers(seed, names, (name, process) => ({
    apply() {},
    snapshot() {
      const { role } = members.running[name].node.status();
      snapshots.push({ name, role, fromMs: process.nowMs, toMs: process.nowMs + blockMs });
      process.block(blockMs);
      return [];
    },
    restore: (items) => void [...items],
    ...methods,
  }));
  await members.startAll();
  return { members, snapshots };
}

const countOf = (snapshots, name) => snapshots.filter((one) => one.name === name).length;
const overlaps = (snapshots) => snapshots.filter((one, at) => one.fromMs < snapshots[at - 1]?.toMs);
const longestGapMs = (timesMs) =>
  Math.max(...timesMs.slice(1).map((timeMs, at) => timeMs - timesMs[at]));

/** Fills one segment, after which a snapshot is due on every member. */
async function fillSegment(members) {
  const { node } = members.withRole("leader");
  for (const bytes of [17_000, 1]) await members.settle(node.propose("x".repeat(bytes)));
}

for (const [seed, names] of [[1, "abc"], [2, "abc"], [3, "abcde"]]) {
  Deno.test(`seed ${seed}: ${names.length} members under load block one at a time`, async () => {
    const { members, snapshots } = await blockingMembers(seed, names);
    // The next snapshot is due before a turn has ended, so a member that always goes last would starve.
    const load = members.startLoad(() => "x".repeat(400), 100);
    await members.until(
      "two snapshots of each member",
      () => [...names].every((name) => countOf(snapshots, name) >= 2),
    );
    await members.run(BLOCK_MS);
    assertEquals(overlaps(snapshots), []);
    const pauseMs = longestGapMs([...load.timesMs, members.nowMs]);
    assert(pauseMs < ELECTION_TIMEOUT_MS, `no command was acknowledged for ${pauseMs} ms`);
    assertEquals(members.all.flatMap(({ failure }) => failure ?? []), []);
    assert(members.all.every(({ member }) => member.node.replica.checkpoints.list().length > 0));
  });
}

Deno.test("the leader goes last, and keeps its leadership if snapshots are short", async () => {
  const { members, snapshots } = await blockingMembers(1, "abc", 100);
  const { term } = members.withRole("leader").node.status();
  for (const round of [1, 2]) {
    await fillSegment(members);
    await members.run(5_000);
    assertEquals(snapshots.splice(0).map(({ role }) => role), ["follower", "follower", "leader"]);
    assertEquals(members.withRole("leader").node.status().term, term, `round ${round}`);
  }
});

Deno.test("while a voter is down, a snapshot waits for a minute, and a requested one for seconds", async () => {
  const { members, snapshots } = await blockingMembers(1, "abc", 100);
  members.kill(members.withRole("follower").name);
  await members.run(2_000);
  await fillSegment(members);
  await members.run(55_000);
  assertEquals(snapshots, []);
  await members.run(10_000);
  assertEquals(snapshots.length, 2);
  const { node } = members.withRole("follower");
  await members.settle(node.propose(""));
  await members.settle(node.snapshot(), 5_000);
  assertEquals(snapshots.length, 3);
});

Deno.test("the others get their turns although a member crashes during its own", async () => {
  const { members, snapshots } = await blockingMembers(1, "abc");
  await fillSegment(members);
  await members.until("the first turn", () => snapshots.length === 1);
  const [{ name }] = snapshots;
  members.kill(name);
  await members.start(name);
  await members.until("all turns", () => new Set(snapshots.map(({ name }) => name)).size === 3);
  assertEquals(overlaps(snapshots.slice(1)), []);
});

Deno.test("two voters, and machines with freeze, wait for no turn", async () => {
  let frozen = 0;
  const freezing = await blockingMembers(1, "abc", 0, { freeze: () => (frozen += 1, []) });
  const pair = await blockingMembers(1, "ab", 0);
  for (const { members } of [freezing, pair]) {
    await fillSegment(members);
    await members.run(200);
  }
  assertEquals([frozen, pair.snapshots.length], [3, 2]);
});

Deno.test("a stopping leader transfers its leadership before its snapshot", async () => {
  const { members, snapshots } = await blockingMembers(1, "abc");
  const load = members.startLoad(() => "", 200);
  await members.run(1_000);
  const { name, member } = members.withRole("leader");
  await members.stop(name);
  assertEquals(snapshots.map(({ name, role }) => [name, role]), [[name, "follower"]]);
  assertEquals(member.node.replica.checkpoints.newestBytes > 0, true);
  assert(longestGapMs([...load.timesMs, members.nowMs]) < ELECTION_TIMEOUT_MS);
});

/** Returns members under load, of which the follower `blocked` has just begun a requested snapshot. */
async function duringTurn(blockMs) {
  const { members, snapshots } = await blockingMembers(1, "abc", blockMs);
  const load = members.startLoad(() => "", 200);
  await members.run(1_000);
  const [blocked, follower] = members.all.filter(({ node }) => node.status().role === "follower");
  const leader = members.withRole("leader");
  blocked.node.snapshot().catch(() => {});
  await members.until("the turn", () => snapshots.length === 1);
  await members.run(300);
  return { members, snapshots, load, leader, follower };
}

for (const role of ["leader", "follower"]) {
  Deno.test(`a stopping ${role} waits for the end of another member's turn`, async () => {
    const { members, snapshots, load, [role]: { name } } = await duringTurn(4_000);
    await members.stop(name);
    await members.run(2_000);
    assertEquals([countOf(snapshots, name), overlaps(snapshots)], [1, []]);
    const pauseMs = longestGapMs([...load.timesMs, members.nowMs]);
    assert(pauseMs < ELECTION_TIMEOUT_MS, `no command was acknowledged for ${pauseMs} ms`);
  });

  Deno.test(`no turn begins while a ${role} stops, and turns resume after its restart`, async () => {
    const { members, snapshots } = await blockingMembers(1, "abc", 1_500);
    await members.settle(members.all[0].node.propose(""));
    await members.run(500);
    const { name } = members.withRole(role);
    const other = members.all.find((one) => one.name !== name);
    const stopped = members.running[name].node.stop();
    await members.until("the last snapshot", () => snapshots.length === 1);
    const requested = other.node.snapshot();
    await members.settle(stopped);
    await members.stop(name);
    await members.run(1_200);
    assertEquals(snapshots.length, 1);
    await members.start(name);
    await members.settle(requested, 5_000);
  });
}

Deno.test("a stop waits only seconds for a long turn, and less for a voter that is down", async () => {
  const { members, snapshots, follower } = await duringTurn(30_000);
  void follower.node.stop();
  await members.until("the last snapshot", () => snapshots.length === 2, 5_500);
  const short = await blockingMembers(1, "abc", 0);
  await short.members.settle(short.members.all[0].node.propose(""));
  short.members.kill(short.members.withRole("follower").name);
  await short.members.run(2_000);
  await short.members.settle(short.members.withRole("follower").node.stop(), 1_000);
  assertEquals(short.snapshots.length, 1);
});

Deno.test("members that stop together do not wait for each other's snapshots", async () => {
  for (const [seed, gapMs] of [[1, 0], [2, 0], [3, 5], [4, 300]]) {
    const { members, snapshots } = await blockingMembers(seed, "abc");
    await members.settle(members.all[0].node.propose(""));
    await members.run(500);
    const stops = [];
    for (const { node } of members.all) {
      stops.push(node.stop());
      await members.run(gapMs);
    }
    await members.settle(Promise.all(stops), BLOCK_MS + 2_500);
    assertEquals(snapshots.length, 3);
  }
});

Deno.test("a queue grants one turn at a time, and none while another voter is silent", () => {
  for (let seed = 1; seed <= 50; seed += 1) {
    const [random, queue] = [new Prng(seed), new TurnQueue()];
    let [nowMs, turn, grantCount] = [0, null, 0];
    for (let step = 0; step < 500; step += 1) {
      nowMs += random.chance(0.01) ? MAX_TURN_MS / 2 : random.below(200);
      if (turn !== null && nowMs >= turn.endMs) turn = null;
      const [member, isHealthy] = [random.pick([..."abcde"]), random.chance(0.8)];
      if (random.chance(0.3)) {
        queue.release(member, step);
        if (turn?.member === member) turn = null;
      } else if (
        queue.ask(member, nowMs, { leader: "a", othersHave: () => isHealthy }) === "granted"
      ) {
        assert(turn === null ? isHealthy : turn.member === member, `seed ${seed}, step ${step}`);
        turn ??= { member, endMs: nowMs + MAX_TURN_MS };
        grantCount += 1;
      }
    }
    assert(grantCount > 5, `seed ${seed}`);
  }
});
