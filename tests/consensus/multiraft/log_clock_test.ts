/** These tests check how log timestamps behave when wall clocks jump or are wrong. */

import { assert, assertEquals } from "@std/assert";
import {
  JUMP_ACCEPTED_AFTER_MS,
  LogClock,
  MAX_STEP_MS,
  SteadyTime,
} from "../../../lib/consensus/multiraft/time/log_clock.ts";
import { type Node, type TestCluster, withLeader } from "./cluster.ts";

const day = 24 * 3_600_000;

/** A wall clock that a test sets, and a monotonic clock. */
class Clocks {
  monotonic = 0;
  lead = 1_700_000_000_000;

  monotonicMs(): number {
    return this.monotonic;
  }

  wallMs(): number {
    return this.monotonic + this.lead;
  }
}

Deno.test("small steps of the wall clock are followed at once, in both directions", () => {
  const clocks = new Clocks();
  const time = new SteadyTime(clocks);
  for (const stepMs of [MAX_STEP_MS, -MAX_STEP_MS, 3, -700]) {
    clocks.monotonic += 50;
    clocks.lead += stepMs;
    assertEquals(time.nowMs(), clocks.wallMs());
  }
});

Deno.test("only a jump back slows the time, and a jump is over when the clock is corrected", () => {
  for (const jumpMs of [day, -day]) {
    const clocks = new Clocks();
    const time = new SteadyTime(clocks);
    clocks.lead += jumpMs;
    for (let at = 0; at < 20; at += 1) {
      clocks.monotonic += 100;
      time.nowMs();
    }
    const errorMs = time.nowMs() - (clocks.wallMs() - jumpMs);
    assertEquals(Math.round(errorMs), jumpMs < 0 ? -200 : 0);
    clocks.lead -= jumpMs;
    assertEquals(time.nowMs(), clocks.wallMs());
  }
});

Deno.test("a clock that stays where it jumped to is followed after an hour, an unsteady one is not", () => {
  const clocks = new Clocks();
  const time = new SteadyTime(clocks);
  clocks.lead += day;
  time.nowMs();
  clocks.monotonic += JUMP_ACCEPTED_AFTER_MS - 1;
  assert(time.nowMs() < clocks.wallMs() - day / 2);
  clocks.lead -= day / 4;
  time.nowMs();
  clocks.monotonic += JUMP_ACCEPTED_AFTER_MS - 1;
  assert(time.nowMs() < clocks.wallMs() - day / 2);
  clocks.monotonic += 1;
  assertEquals(time.nowMs(), clocks.wallMs());
});

Deno.test("if the log is ahead of the clock, its timestamps advance a tenth slower", () => {
  const clocks = new Clocks();
  const stamps = new LogClock(new SteadyTime(clocks), clocks);
  const ahead = clocks.wallMs() + 1_000;
  assertEquals(stamps.nowMs(ahead), ahead);
  clocks.monotonic += 500;
  assertEquals(stamps.nowMs(ahead), ahead + 450);
  clocks.monotonic += 10_000;
  assertEquals(stamps.nowMs(ahead + 450), clocks.wallMs());
});

async function nextTimestamp(cluster: TestCluster, leader: Node): Promise<number> {
  const { timeMs } = await cluster.put(leader, "x");
  return timeMs;
}

Deno.test("a leader's clock that jumps for two seconds shifts timestamps by less than a second", async () => {
  for (const jumpMs of [day, -day]) {
    const { cluster, leader, others: [other] } = await withLeader();
    const truth = () => other.clock.wallMs();
    leader.clock.jumpWall(jumpMs);
    let last = 0;
    for (let at = 0; at < 20; at += 1) {
      const timeMs = await nextTimestamp(cluster, leader);
      assert(timeMs >= last, "stamps never go back");
      assert(Math.abs(timeMs - truth()) < 1_000, `${timeMs - truth()} ms`);
      last = timeMs;
      await cluster.run(100);
    }
    leader.clock.jumpWall(-jumpMs);
    await cluster.run(5_000);
    assert(Math.abs(await nextTimestamp(cluster, leader) - truth()) < 100);
  }
});

Deno.test("after a leader whose clock was a day ahead, timestamps keep advancing with real time", async () => {
  const { cluster, leader: wrong } = await withLeader();
  cluster.kill(wrong);
  const first = await cluster.elected();
  cluster.wallOffsetMs.set(wrong.id, day);
  cluster.restart(wrong);
  cluster.replica(first).transferLeadership(wrong.id);
  await cluster.until("the wrong one leads", () => cluster.leader() === wrong);
  await cluster.elected();
  const ahead = await nextTimestamp(cluster, wrong);
  assert(ahead > first.clock.wallMs() + day / 2);
  cluster.replica(wrong).transferLeadership(first.id);
  await cluster.until("the right one leads", () => cluster.leader() === first);
  await cluster.elected();
  const before = await nextTimestamp(cluster, first);
  await cluster.run(10_000);
  const passedMs = await nextTimestamp(cluster, first) - before;
  assert(passedMs > 8_900 && passedMs < 9_200, `10 s on the clock are ${passedMs} ms in stamps`);
});
