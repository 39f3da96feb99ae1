/** How long messages wait when the leading broker fails: production code on virtual time. */

import { assert } from "@std/assert";
import { utf8 } from "../../../lib/base/bytes.ts";
import { raftGroup } from "../../../lib/queue/broker/hosting_notes.ts";
import type { Machine } from "../../../lib/tools/sim/deployment/machine.ts";
import { VirtualCluster } from "../../virtual_cluster.ts";

/** Virtual time from one failure to the next: the failed broker has returned and caught up. */
const EVERY_MS = 2_000;
/** How long a broker hangs: longer than an election takes. */
const HANG_MS = 1_500;
/** Between the answer to a message and the next one. */
const PAUSE_MS = 5;

/**
 * A producer sends one message after the other, and `fault` befalls the leader so many times. Gives
 * the longest time between two answers after each, in milliseconds.
 */
async function gapsAfter(
  cluster: VirtualCluster,
  times: number,
  fault: (leader: Machine) => void,
): Promise<number[]> {
  const { deployment, program: { client, clock }, scheduler, random } = cluster;
  await cluster.settle(cluster.createTopic("t"));
  const group = raftGroup(deployment.metadata!.topics.get("t")!.partitions[0]);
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
    // A broker that has returned may just be getting its leadership back.
    await cluster.until("it has a leader", () => deployment.leader(group) !== null);
    fault(deployment.leader(group)!.machine);
    await cluster.run(EVERY_MS + random.below(100));
    gaps.push(Math.max(longestMs, clock.monotonicMs() - answeredMs));
  }
  return gaps;
}

Deno.test("of a hundred kills of the leading broker none holds messages up for 200 ms", async () => {
  const cluster = await VirtualCluster.start(1);
  const kill = (leader: Machine) => cluster.deployment.crash(leader, "kill", 300);
  const gaps = await gapsAfter(cluster, 100, kill);
  assert(median(gaps) < 50, `median ${median(gaps)} ms`);
  assert(Math.max(...gaps) < 200, `longest ${Math.max(...gaps)} ms`);
});

Deno.test("a leading broker that hangs holds messages up for less than 1.5 s", async () => {
  const cluster = await VirtualCluster.start(2);
  const gaps = await gapsAfter(cluster, 30, ({ process }) => {
    process.pause();
    cluster.scheduler.after(HANG_MS, "resume", () => process.resume());
  });
  assert(Math.max(...gaps) < 1_500, `longest ${Math.max(...gaps)} ms`);
});

function median(values: readonly number[]): number {
  return values.toSorted((left, right) => left - right)[Math.floor(values.length / 2)];
}
