/** These tests check how a process records time steps, and what state machines do with them. */

import { assertEquals } from "@std/assert";
import { BACKDATED_STATE_LEVEL } from "../../../lib/base/stored_levels.ts";
import { ClusterTime } from "../../../lib/consensus/multiraft/time/cluster_time.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../../lib/protocol/batch/batch_header.ts";
import { createTopic } from "../../../lib/manager/metadata/topics.ts";
import { clusterOf, unlimited } from "../../manager/metadata/fixture.ts";
import { Applier, sentBy } from "../../partition/support.ts";

const HOUR_MS = 3_600_000;
const START_MS = Date.UTC(2027, 0, 1);

class Server {
  elapsedMs = 0;
  jumpedMs = 0;
  readonly time = new ClusterTime({
    wallMs: () => START_MS + this.elapsedMs + this.jumpedMs,
    monotonicMs: () => this.elapsedMs,
  });

  /** Returns the timestamp of an entry that is written after `waitMs`. */
  write(waitMs = 1_000): number {
    this.elapsedMs += waitMs;
    return this.time.logSourceMs(false);
  }

  hear(peer: string): void {
    const timeMs = START_MS + this.elapsedMs + this.jumpedMs;
    this.time.record(peer, { server: peer, wallMs: timeMs, nowMs: timeMs, settledMs: timeMs });
  }
}

Deno.test("time steps: only the entries between a jump and its step are corrected", () => {
  const server = new Server();
  const { settledSteps } = server.time;
  const before = server.write();
  server.write(60_000);
  server.jumpedMs = 8 * HOUR_MS;
  const [first, last, after] = [server.write(), server.write(HOUR_MS - 1_000), server.write()];
  assertEquals(
    [before, first, last, after].map((timeMs) => settledSteps.corrected(timeMs) - timeMs),
    [0, 8 * HOUR_MS, 8 * HOUR_MS, 0],
  );
  assertEquals(settledSteps.cutoffMs(after, 1_000), last);
  assertEquals(settledSteps.between(last, after).length, 1);
  assertEquals([settledSteps.between(first, last), settledSteps.between(after, after)], [[], []]);
});

Deno.test("time steps: a pause that begins just after a jump does not hide its step", () => {
  const server = new Server();
  server.write();
  server.jumpedMs = 96 * HOUR_MS;
  const backdated = server.write(2);
  server.write(3 * HOUR_MS);
  assertEquals(server.time.settledSteps.corrected(backdated) - backdated, 96 * HOUR_MS);
});

Deno.test("time steps: a jump that is corrected leaves none, even if logs have followed it", () => {
  for (const [correctedAfterMs, stepCount] of [[20_000, 0], [300_000, 1]]) {
    const server = new Server();
    const { time, time: { clusterSteps, settledSteps } } = server;
    const read = (waitMs: number) => [server.write(waitMs), time.logSourceMs(true)];
    read(0);
    server.jumpedMs = 400 * 24 * HOUR_MS;
    read(1_000);
    read(correctedAfterMs);
    assertEquals(clusterSteps.record.steps.length, stepCount);
    server.jumpedMs = 0;
    read(1_000);
    assertEquals([clusterSteps.isEmpty, settledSteps.isEmpty], [true, true]);
  }
});

Deno.test("time steps: a server that has slept alone records none", () => {
  const server = new Server();
  for (const jumpedMs of [0, 8 * HOUR_MS]) {
    server.jumpedMs = jumpedMs;
    for (const peer of ["a", "b"]) {
      server.write();
      server.hear(peer);
    }
  }
  assertEquals(server.time.settledSteps.record, { lag: null, steps: [] });
});

Deno.test("time steps: a brief lag ends in a step only if most servers have shared it", () => {
  for (const [peers, stepCount] of [["ab", 1], ["abcd", 0]] as const) {
    const server = new Server();
    const { time } = server;
    for (const peer of peers) server.hear(peer);
    server.jumpedMs = 8 * HOUR_MS;
    const oldMs = server.write();
    const report = { lagsSinceMs: oldMs, latest: null };
    for (const peer of [...peers, "a"]) {
      server.write();
      const { wallMs, nowMs, settledMs } = time.reading();
      const steps = peer === "a" ? { cluster: report, settled: report } : undefined;
      time.record(peer, { server: peer, wallMs, nowMs, settledMs, steps });
    }
    for (const peer of peers) server.hear(peer);
    server.write();
    assertEquals([time.settledSteps.record.lag, time.settledSteps.record.steps.length], [
      null,
      stepCount,
    ]);
  }
});

const STEP_MS = 48 * HOUR_MS;

Deno.test("time steps: a partition remembers the producers, requests and pins from after the jump", () => {
  const applier = Object.assign(new Applier(), { level: BACKDATED_STATE_LEVEL, timeMs: START_MS });
  const { machine } = applier;
  const request = FIRST_SINGLE_BATCH_PRODUCER_ID;
  applier.produce(sentBy(1, 0));
  const fromMs = applier.timeMs += 1_000;
  for (const id of [2, request]) applier.produce(sentBy(id, 0));
  applier.command({ kind: "pin", backupId: "b", pinMs: 1_000, isRenewal: false });
  const backdated = { fromMs, firstIndex: 2 };
  applier.timeMs += STEP_MS;
  applier.data(machine.timeStepCommand(STEP_MS, backdated)!);
  applier.command({ kind: "stamp" });
  for (const id of [3, request + 1]) applier.produce(sentBy(id, 0));
  const restored = applier.restored();
  assertEquals(restored.machine.checksum(), machine.checksum());
  assertEquals(
    [1, 2, request].map((id) => restored.produce(sentBy(id, 0)).duplicate),
    [false, true, true],
  );
  assertEquals(machine.backups.hasPin("b"), true);
});

Deno.test("time steps: the managers recognise the retry of a request from after the jump", () => {
  const cluster = clusterOf(3);
  const create = (name: string) =>
    cluster.run(createTopic, { name, partitions: 1, settings: unlimited }, name);
  const fromMs = cluster.timeMs;
  const response = create("first");
  cluster.timeMs += STEP_MS;
  const backdated = { fromMs, firstIndex: 0 };
  cluster.apply(cluster.machine.timeStepCommand(STEP_MS, backdated)!);
  create("second");
  assertEquals(create("first"), response);
});
