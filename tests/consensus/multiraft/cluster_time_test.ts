/** These tests check the cluster time, which servers compute from the clocks of their peers. */

import { assertEquals } from "@std/assert";
import {
  ClusterTime,
  JUMP_FOLLOWED_AFTER_MS,
  type JumpStore,
} from "../../../lib/consensus/multiraft/time/cluster_time.ts";
import { JUMP_ACCEPTED_AFTER_MS } from "../../../lib/consensus/multiraft/time/log_clock.ts";

const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2027, 0, 1);

class Server {
  elapsedMs = 0;
  readonly time: ClusterTime;

  constructor(public errorHours = 0, jumps?: JumpStore) {
    const wallMs = () => this.trueMs + this.errorHours * HOUR_MS;
    this.time = new ClusterTime({ wallMs, monotonicMs: () => this.elapsedMs }, "self", jumps);
  }

  get trueMs(): number {
    return START_MS + this.elapsedMs;
  }

  /** The error of the cluster time, in hours. */
  get error(): number {
    return Math.round((this.time.nowMs() - this.trueMs) / HOUR_MS) + 0;
  }

  hear(peer: string, errorHours: number, server = peer): void {
    const timeMs = this.trueMs + errorHours * HOUR_MS;
    this.time.record(peer, { server, wallMs: timeMs, nowMs: timeMs, settledMs: timeMs });
  }
}

Deno.test("cluster time: it is the median, or the lower middle value", () => {
  const cases = [
    [[2], 2],
    [[2, 0], 0],
    [[0, -2], -2],
    [[2, 0, 0], 0],
    [[-2, 0, 0], 0],
    [
      [0, 2, -2],
      0,
    ],
    [[2, 2, 0, 0], 0],
    [[0, 2, 2], 2],
  ] as const;
  for (const [[own, ...others], expected] of cases) {
    const server = new Server(own);
    others.forEach((_, at) => server.time.expect(`p${at}`));
    others.forEach((error, at) => server.hear(`p${at}`, error));
    assertEquals([server.error, server.time.isConfirmed], [expected, others.length > 0]);
    assertEquals(server.time.errorMs, (own - expected) * HOUR_MS);
  }
});

Deno.test("cluster time: two wrong clocks of five are no majority of the first three", () => {
  const server = new Server(2);
  for (const peer of ["a", "b", "c", "d"]) server.time.expect(peer);
  server.hear("a", 2);
  server.hear("b", 0);
  assertEquals(server.error, 0);
});

Deno.test("cluster time: the processes of one server count once, and do not confirm each other", () => {
  const server = new Server();
  server.hear("sibling", 0, "self");
  assertEquals(server.time.isConfirmed, false);
  for (const core of ["a1", "a2", "a3", "a4"]) server.hear(core, 2, "a");
  server.hear("b", 0);
  assertEquals(server.error, 0);
});

Deno.test("cluster time: delayed pings and silent peers change nothing, and a correction does", () => {
  const server = new Server(2);
  for (const peer of ["a", "b"]) server.hear(peer, 0);
  server.elapsedMs += 5 * HOUR_MS;
  for (let ping = 0; ping < 8; ping += 1) for (const peer of ["a", "b"]) server.hear(peer, -5);
  assertEquals(server.error, 0);
  for (let ping = 0; ping < 2; ping += 1) for (const peer of ["a", "b"]) server.hear(peer, -5);
  assertEquals(server.error, -5);
  for (const peer of ["a", "b"]) server.time.forget(peer);
  assertEquals(server.error, 2);
});

Deno.test("cluster time: a corrected clock forms no majority with the next wrong one", () => {
  for (const isOwnWrong of [false, true]) {
    const server = new Server();
    server.hear("a", 2);
    server.hear("b", 0);
    server.elapsedMs += 1_000;
    server.hear("a", 0);
    if (isOwnWrong) server.errorHours = 2;
    else server.hear("b", 2);
    assertEquals([server.time.wallMs(), server.error], [server.trueMs, 0]);
  }
});

Deno.test("cluster time: after a sleep, due times wait for a minute and expiry for an hour", () => {
  const server = new Server();
  const { time } = server;
  const skippedMs = START_MS + 4 * HOUR_MS;
  server.errorHours = 8;
  assertEquals([server.error, time.stateOf(skippedMs)], [0, "future"]);
  server.elapsedMs += JUMP_FOLLOWED_AFTER_MS;
  assertEquals([server.error, time.stateOf(skippedMs)], [8, "skipped"]);
  const laterMs = time.nowMs() + 1_000;
  server.elapsedMs += 1_000;
  assertEquals([time.stateOf(START_MS), time.stateOf(laterMs)], ["past", "past"]);
  server.elapsedMs += JUMP_ACCEPTED_AFTER_MS;
  assertEquals(time.stateOf(skippedMs), "past");
});

Deno.test("cluster time: a late start suspends expiry for an hour, unless a peer confirms it", () => {
  for (const isConfirmed of [false, true]) {
    const server = new Server();
    server.time.recordStored(START_MS - 2 * HOUR_MS);
    assertEquals(server.time.stateOf(START_MS - HOUR_MS), "skipped");
    if (isConfirmed) server.hear("a", 0);
    else server.elapsedMs += JUMP_ACCEPTED_AFTER_MS;
    assertEquals(server.time.stateOf(START_MS - HOUR_MS), "past");
  }
});

Deno.test("cluster time: a date is converted only for a log that is ahead", () => {
  const { time } = new Server();
  const dueMs = START_MS + HOUR_MS;
  assertEquals([time.toLogTime(dueMs, START_MS), time.toDate(dueMs, START_MS)], [dueMs, dueMs]);
  const aheadMs = START_MS + 2 * HOUR_MS;
  assertEquals(time.toLogTime(dueMs, aheadMs), aheadMs + 0.9 * HOUR_MS);
  assertEquals(time.toDate(aheadMs + 0.9 * HOUR_MS, aheadMs), dueMs);
  assertEquals(time.toLogTime(START_MS - 1, aheadMs), START_MS - 1);
});

Deno.test("cluster time: only most servers confirm it, however many processes each has", () => {
  for (const processes of [["1"], ["1", "2", "3"]]) {
    const server = new Server();
    const hear = (name: string, errorHours: number) => {
      for (const process of processes) server.hear(name + process, errorHours, name);
    };
    for (const name of "abcd") for (const process of processes) server.time.expect(name + process);
    for (const process of processes.slice(1)) server.hear(`self${process}`, 0, "self");
    hear("a", 0);
    assertEquals(server.time.isConfirmed, false);
    hear("b", 0);
    hear("c", -2);
    assertEquals([server.time.isConfirmed, server.time.settledMs()], [true, START_MS]);
  }
});

Deno.test("cluster time: of two clocks, one that shows a time already passed does not count", () => {
  const [right, behind] = [new Server(), new Server(-2)];
  right.hear("a", 0);
  behind.time.recordStored(START_MS - 1_000);
  for (let ping = 0; ping < 10; ping += 1) right.hear("a", -2);
  behind.hear("a", 0);
  for (const { time } of [right, behind]) {
    assertEquals([time.wallMs(), time.nowMs()], [START_MS, START_MS]);
    assertEquals(time.settledMs(), START_MS - 2 * HOUR_MS);
  }
  assertEquals(behind.time.errorMs, -2 * HOUR_MS);
  right.elapsedMs += 5 * HOUR_MS;
  assertEquals(right.error, 0);
});

Deno.test("cluster time: every jump suspends expiry, also across a restart, until it is undone", () => {
  const jumps = { stored: null, store: (stored) => Object.assign(jumps, { stored }) };
  const server = new Server(0, jumps);
  for (const errorHours of [2, 4]) {
    server.errorHours = errorHours;
    server.time.nowMs();
    server.elapsedMs += JUMP_FOLLOWED_AFTER_MS;
    assertEquals(server.time.stateOf(START_MS + (errorHours - 1) * HOUR_MS), "skipped");
  }
  const restarted = new Server(4.25, jumps);
  restarted.time.recordStored(restarted.time.wallMs());
  const laterMs = START_MS + 4.2 * HOUR_MS;
  assertEquals(restarted.time.stateOf(START_MS + HOUR_MS), "skipped");
  assertEquals(restarted.time.stateOf(laterMs, START_MS), "skipped");
  assertEquals(restarted.time.stateOf(laterMs, laterMs - 1_000), "past");
  restarted.errorHours = 0.5;
  assertEquals([restarted.time.stateOf(START_MS + HOUR_MS / 4), jumps.stored], ["past", null]);
});

Deno.test("cluster time: it continues if the only clocks left are far behind and far ahead", () => {
  const server = new Server(2);
  for (const [peer, error] of Object.entries({ a: 0, b: 0, c: 0, behind: -2 })) {
    server.hear(peer, error);
  }
  for (const peer of ["a", "b", "c"]) server.time.forget(peer);
  server.elapsedMs += HOUR_MS;
  assertEquals([server.time.nowMs(), server.time.wallMs()], [server.trueMs, server.trueMs]);
});

Deno.test("cluster time: one clock of two that falls behind does not undo a jump that both followed", () => {
  const server = new Server(-24);
  server.hear("a", -24);
  server.errorHours = 0;
  server.time.nowMs();
  server.elapsedMs += JUMP_FOLLOWED_AFTER_MS;
  server.time.record("a", { ...server.time.reading(), server: "a" });
  assertEquals(server.error, 0);
  for (let ping = 0; ping < 10; ping += 1) server.hear("a", -48);
  assertEquals([server.time.nowMs(), server.time.wallMs()], [server.trueMs, server.trueMs]);
});

Deno.test("cluster time: readings from before a long pause do not add its drift", () => {
  for (const errorMs of [25_000, -25_000, 3_000]) {
    const server = new Server();
    server.hear("a", 0);
    server.hear("b", 0);
    server.elapsedMs += 8 * HOUR_MS;
    server.errorHours = errorMs / HOUR_MS;
    assertEquals(Math.round((server.time.nowMs() - server.trueMs) / 1_000), errorMs / 1_000);
  }
});

Deno.test("cluster time: a jump during a long pause is still outvoted", () => {
  const server = new Server();
  server.hear("a", 0);
  server.hear("b", 0);
  server.elapsedMs += 8 * HOUR_MS;
  server.errorHours = 0.1;
  assertEquals(server.time.wallMs(), server.trueMs);
});

Deno.test("cluster time: after a restart, a log follows the one of two clocks that fits its last entry", () => {
  for (const [own, other, expected] of [[0, -2, 0], [-2, 0, 0], [2, -2, -2]]) {
    const server = new Server(own);
    server.time.recordStored(START_MS - 1_000);
    for (const peer of ["a", "b"]) server.time.expect(peer);
    server.hear("a", other);
    assertEquals(server.time.logSourceMs(false), START_MS + expected * HOUR_MS);
  }
});
