/**
 * This module implements `trilog bench failover`. It starts a temporary cluster and kills partition
 * leaders. After each kill it measures the *gap*, which is the longest time between two
 * acknowledgements.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import { utf8 } from "../../base/encoding/bytes.ts";
import { sleep } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Invocation } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { Client } from "../../client/client.ts";
import { clientAccess } from "../credentials/caller.ts";
import { type Plan, planCluster } from "../up/deno_cluster_plan.ts";
import { LocalCluster, whenReady } from "../up/local_cluster.ts";
import { managerCaller, requestTopicCreation } from "../shared/managers_client.ts";
import { latencies, printBenchResults, Samples } from "./measurement.ts";

const TOPIC = "failover";
const CREATE_TOPIC_TIMEOUT_MS = 30_000;
const WARM_UP_MS = 1_500;
const MEASUREMENT_MS = 3_000;

/**
 * Runs the benchmark. Each killed broker is restarted before the next kill. The cluster and its
 * files are removed at the end.
 */
export async function benchFailover(
  { flags, signal, ...output }: Invocation<{ readonly runs: number; readonly basePort: number }>,
): Promise<number> {
  const { runs, basePort } = flags;
  const data = Deno.makeTempDirSync({ prefix: "trilog-bench-" });
  const plan = planCluster({ data, managers: 3, brokers: 3, basePort }, {});
  const cluster = new LocalCluster(output.terminal, true);
  const measuring = measureFailoverGaps(cluster, plan, runs, output.terminal);
  const gaps = await unlessAborted(measuring, signal).finally(async () => {
    await cluster.stop();
    Deno.removeSync(data, { recursive: true });
  });
  if (gaps === null) return exitStatus.interrupted;
  const { p50Ms, maxMs } = latencies(gaps);
  return await printBenchResults(output, { runs, p50Ms, maxMs });
}

async function measureFailoverGaps(
  cluster: LocalCluster,
  plan: Plan,
  runs: number,
  terminal: Terminal,
): Promise<Samples> {
  await cluster.start([...plan.managers, ...plan.brokers]);
  await whenReady(plan, clientAccess({}));
  const client = await Client.connect({ bootstrap: plan.bootstrap });
  try {
    await requestTopicCreation(managerCaller(client.managers, CREATE_TOPIC_TIMEOUT_MS), TOPIC, 1);
    const gaps = new Samples(runs);
    for (let run = 1; run <= runs; run += 1) {
      const gapMs = await measureFailoverGap(client, cluster, plan);
      printError(terminal, `kill ${run} of ${runs}: ${gapMs.toFixed(0)} ms`);
      gaps.add(gapMs);
      await whenReady(plan, clientAccess({}));
    }
    return gaps;
  } finally {
    client.close();
  }
}

/**
 * Sends messages one at a time and kills the leader midway. Returns the longest gap between
 * acknowledgements.
 */
async function measureFailoverGap(
  client: Client,
  cluster: LocalCluster,
  plan: Plan,
): Promise<number> {
  const producer = client.producer({ lingerMs: 0 });
  const value = utf8("x".repeat(100));
  let longestMs = 0;
  let lastAcknowledgedMs = systemClock.monotonicMs();
  let killed = false;
  const startMs = lastAcknowledgedMs;
  while (lastAcknowledgedMs - startMs < WARM_UP_MS + MEASUREMENT_MS) {
    await producer.send(TOPIC, { value });
    const nowMs = systemClock.monotonicMs();
    if (killed) longestMs = Math.max(longestMs, nowMs - lastAcknowledgedMs);
    lastAcknowledgedMs = nowMs;
    if (!killed && nowMs - startMs > WARM_UP_MS) {
      const { address } = await client.route(TOPIC, 0);
      const leader = plan.brokers.find((broker) => broker.address === address);
      if (leader !== undefined) cluster.kill(leader.id);
      killed = leader !== undefined;
      lastAcknowledgedMs = systemClock.monotonicMs();
    }
  }
  await producer.stop();
  // Wait for the restarted replica to catch up, so that it does not distort the next measurement.
  await sleep(systemClock, WARM_UP_MS);
  return longestMs;
}
