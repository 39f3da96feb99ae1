/**
 * These tests measure how long messages are delayed when the leading broker fails. They run
 * production code on virtual time.
 */

import { assert } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { raftGroupName } from "../../lib/broker/replicas/replica_manifest.ts";
import type { Machine } from "../../lib/verify/sim/deployment/machine.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { sweepSize } from "../runner/sweeps.ts";

/** The virtual time between failures, which lets the failed broker return and catch up. */
const EVERY_MS = 2_000;
/** How long a broker hangs. It is longer than an election takes. */
const HANG_MS = 1_500;
/** The delay between the acknowledgement of a message and the next message. */
const PAUSE_MS = 5;

/**
 * Sends one message after another while `fault` hits the leader `times` times. Returns the longest
 * gap between two acknowledgements after each fault, in milliseconds.
 */
async function gapsAfter(
  cluster: VirtualCluster,
  times: number,
  fault: (leader: Machine) => void,
): Promise<number[]> {
  const { deployment, program: { client, clock }, scheduler, random } = cluster;
  await cluster.settle(cluster.createTopic("t"));
  const group = raftGroupName(deployment.metadata!.topics.get("t")!.partitions[0]);
  const producer = client.producer();
  let answeredMs = clock.monotonicMs();
  let longestMs = 0;
  const send = async () => {
    await producer.send("t", { value: utf8("message") });
    longestMs = Math.max(longestMs, clock.monotonicMs() - answeredMs);
    answeredMs = clock.monotonicMs();
    scheduler.after(PAUSE_MS, "send", send);
  };
  void send();
  await cluster.run(EVERY_MS);
  const gaps: number[] = [];
  while (gaps.length < times) {
    longestMs = 0;
    // A broker that has returned may be in the middle of regaining its leadership.
    await cluster.until("it has a leader", () => deployment.leader(group) !== null);
    fault(deployment.leader(group)!.machine);
    await cluster.run(EVERY_MS + random.below(100));
    gaps.push(Math.max(longestMs, clock.monotonicMs() - answeredMs));
  }
  return gaps;
}

Deno.test("none of many kills of the leading broker delays messages for 200 ms", async () => {
  const cluster = await VirtualCluster.start(1);
  const kill = (leader: Machine) => cluster.deployment.crash(leader, "kill", 300);
  const gaps = await gapsAfter(cluster, sweepSize({ sample: 15, full: 100 }), kill);
  assert(median(gaps) < 50, `median ${median(gaps)} ms`);
  assert(Math.max(...gaps) < 200, `longest ${Math.max(...gaps)} ms`);
});

Deno.test("a leading broker that hangs delays messages for less than 1.5 s", async () => {
  const cluster = await VirtualCluster.start(2);
  const gaps = await gapsAfter(cluster, sweepSize({ sample: 6, full: 30 }), ({ process }) => {
    process.pause();
    cluster.scheduler.after(HANG_MS, "resume", () => process.resume());
  });
  assert(Math.max(...gaps) < 1_500, `longest ${Math.max(...gaps)} ms`);
});

function median(values: readonly number[]): number {
  return values.toSorted((left, right) => left - right)[Math.floor(values.length / 2)];
}
