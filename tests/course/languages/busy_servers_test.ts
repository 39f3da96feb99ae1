/** These tests check that the outdated state of a busy server is not held against it. */

import { assertRejects } from "@std/assert";
import { referenceImplementation } from "../../../lib/course/scenarios/implementation.ts";
import { RaftCluster } from "../../../lib/course/scenarios/raft_cluster.ts";
import { play } from "../../../lib/course/scenarios/world.ts";

/** Its second server was blocked while it led term 1. */
const make: typeof referenceImplementation.make = (_peers, me) => ({
  getState: () => ({ term: Number(me === 1), isLeader: me === 1, isBusy: me === 1 }),
  start: () => ({ index: 0, term: 2, isLeader: false }),
  handle: (request) => request,
  snapshot() {},
  kill() {},
  deadlock: (symptom) => new Error(symptom),
});

Deno.test("a check that fails on the state of a busy server reports the blockage", async () => {
  const checks: [(cluster: RaftCluster) => unknown, string][] = [
    [(cluster) => cluster.checkNoLeader(), "n2 is blocked"],
    [(cluster) => cluster.checkTerms(), "n2 is blocked"],
    [(cluster) => cluster.submitTo(1, "x"), "release the lock before Call"],
  ];
  for (const [check, message] of checks) {
    const run = async (world) => void await check(new RaftCluster(world, 3));
    const implementation = { ...referenceImplementation, make };
    await assertRejects(
      () => play({ name: "busy", run }, 1, false, implementation),
      Error,
      message,
    );
  }
});
