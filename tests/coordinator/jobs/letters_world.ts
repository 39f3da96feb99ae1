/** This module puts a cluster into the state in which the dead letters of group `g` are in transit. */

import { assert } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { ServedPartition } from "../../../lib/broker/served_partition.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";

export const JOBS = 200;
export const ALL = Array.from({ length: JOBS }, (_, number) => String(number));

export function lettersIn(world: World): number {
  return world.leaderOf("dead")?.served.machine.endOffset ?? 0;
}

export function coordinatorOf(world: World) {
  for (const broker of world.cluster.deployment.brokers) {
    const served = broker.broker?.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("g"));
    if (broker.running && served?.replica.isLeader) return { broker, served };
  }
  return null;
}

/** Makes the dead-letter topic unavailable on all brokers, including those that start later. */
export function blockLetters(code: "unavailable" | "disk_full" = "unavailable") {
  const { requireOpen } = ServedPartition.prototype;
  ServedPartition.prototype.requireOpen = function (action) {
    if (this.topic === "dead") throw new TrilogError(code, "Cannot use partition: test");
    requireOpen.call(this, action);
  };
  const end = () => void (ServedPartition.prototype.requireOpen = requireOpen);
  return { end, [Symbol.dispose]: end };
}

export async function start(level = HIGHEST_LEVEL): Promise<World> {
  const world = await World.start(1, { managers: 1, segmentBytes: 2 ** 22 }, level);
  for (const topic of ["jobs", "dead"]) await world.createTopic(topic);
  return world;
}

/** Rejects the next jobs with one request, so that all their letters wait at the same time. */
export async function reject(world: World, count: number): Promise<void> {
  const allRunning = Promise.withResolvers<void>();
  let running = 0;
  const options = { group: "g", deadLetters: "dead", concurrency: count };
  const worker = world.client.process("jobs", options, async (job) => {
    if (++running === count) allRunning.resolve();
    await allRunning.promise;
    await job.reject();
  });
  await world.settle(allRunning.promise);
  await world.settle(worker.stop());
}

export async function rejectAll(world: World): Promise<void> {
  const producer = world.client.producer();
  await world.settle(Promise.all(ALL.map((value) => producer.send("jobs", { value }))));
  await reject(world, JOBS);
  assert(lettersIn(world) < JOBS / 2, "most letters are still in transit");
}
