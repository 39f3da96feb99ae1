/** This module runs a program that uses a queue against a cluster on virtual time. */

import { assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import { TrilogError } from "../../../../lib/client/mod.ts";
import { COORDINATOR_TOPIC } from "../../../../lib/protocol/mod.ts";
import { World } from "../../../support/backup_world.ts";

/** A cluster without replicas takes much less processor time. */
export function smallScenario(test, limitMs?: number) {
  return scenario(test, undefined, { managers: 1, brokers: 1 }, limitMs);
}

export async function scenario(test, level?: number, options = {}, limitMs = 300_000) {
  const world = await World.start(1, options, level);
  const { client } = world;
  const printed: string[] = [];
  const { error } = console;
  console.error = (line) => printed.push(line);
  const coordinatorOf = (group: string) =>
    world.cluster.deployment.brokers.find(({ broker }) =>
      broker?.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf(group))?.replica.isLeader
    )!;
  const wait = (ms: number) => sleep(client.clock, ms);
  try {
    await world.cluster.settle(test({ world, client, printed, coordinatorOf, wait }), limitMs);
  } finally {
    console.error = error;
  }
}

export async function failure(promise: Promise<unknown>, code: string, text = "") {
  const error = await assertRejects(() => promise, TrilogError, text);
  assertEquals(error.code, code, error.message);
  return error;
}

/** Returns a Standard Schema validator. `convert` returns undefined for an invalid value. */
export function schema(convert) {
  const validate = (given) => {
    const value = convert(given);
    return value === undefined ? { issues: [{ message: "is wrong", path: ["n"] }] } : { value };
  };
  return { "~standard": { version: 1, vendor: "test", validate } };
}
