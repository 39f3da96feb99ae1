/**
 * This module runs BullMQ on one Redis server. It needs `node` and `redis-server` on the PATH, and
 * the npm packages `bullmq` and `ioredis` in a folder that NODE_PATH names.
 */

import { freePort, type Harness } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import type { JobQueue } from "../job_queues.ts";
import type { Measurement } from "../steps/trilog_loads.ts";
import { startNodeProgram } from "./node_program.ts";
import { versionOf, waitForPorts } from "./peer.ts";

const PRINT_VERSION = ["-p", 'require("bullmq/package.json").version'];

/** With these flags, Redis syncs every write before it answers. By default it keeps no log. */
export const REDIS_SYNCED = ["--appendonly", "yes", "--appendfsync", "always"];

/** Returns the names and versions of BullMQ and Redis, or null if one of them is missing. */
export function bullmqTitle(): string | null {
  const bullmq = versionOf(
    findProgram("node with bullmq", ["node"], PRINT_VERSION),
    ...PRINT_VERSION,
  );
  const redis = versionOf(findProgram("redis-server"), "--version");
  return bullmq === null || redis === null ? null : `BullMQ ${bullmq}, Redis ${redis}`;
}

export async function startRedis(harness: Harness, flags: readonly string[]) {
  const port = freePort();
  const directory = harness.temporaryDirectory();
  const place = ["--bind", "127.0.0.1", "--port", String(port), "--dir", directory];
  const { pid } = harness.startCommand("redis-server", ...place, ...flags);
  await waitForPorts([port]);
  return { pid, port };
}

export async function bullmqJobs(
  harness: Harness,
  redisFlags: readonly string[],
): Promise<JobQueue> {
  const { pid, port } = await startRedis(harness, redisFlags);
  const run = startNodeProgram(harness, "bullmq_jobs.mjs", port);
  return {
    pids: [pid],
    fill: (count) => run("fill", count),
    finish: (count) => run("finish", count),
    finishWithResults: (count) => run("keep", count),
    measureLatency: (count) => run("follow", count),
  };
}

/** The figure is the number of milliseconds from adding a parent until it is completed. */
export async function bullmqFlows(
  harness: Harness,
  redisFlags: readonly string[],
): Promise<Measurement> {
  const { port } = await startRedis(harness, redisFlags);
  return { run: startNodeProgram(harness, "bullmq_flows.mjs", port) };
}
