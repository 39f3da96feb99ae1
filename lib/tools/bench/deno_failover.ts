/** Kills leaders of a cluster of its own and measures how long nothing is acknowledged. */

import { unlessAborted } from "../../base/abort.ts";
import { utf8 } from "../../base/bytes.ts";
import { sleep } from "../../base/clock.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Invocation } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { printError, type Terminal } from "../cli/terminal.ts";
import { Client } from "../../queue/client/client.ts";
import { clientAccess } from "../credentials/caller.ts";
import { type Plan, planCluster } from "../launch/deno_cluster_plan.ts";
import { LocalCluster, whenReady } from "../launch/local_cluster.ts";
import { makeTopic, managerAsker } from "../operations/managers_client.ts";
import { latencies, printFigures, Samples } from "./figures.ts";

const TOPIC = "failover";
const CREATE_MS = 30_000;
const SETTLE_MS = 1_500;
const WATCH_MS = 3_000;

/** A killed broker is started again before the next kill. The cluster and its files are gone afterwards. */
export async function benchFailover(
  { flags, signal, ...output }: Invocation<{ readonly runs: number; readonly basePort: number }>,
): Promise<number> {
  const { runs, basePort } = flags;
  const data = Deno.makeTempDirSync({ prefix: "trilog-bench-" });
  const plan = planCluster({ data, managers: 3, brokers: 3, basePort }, {});
  const cluster = new LocalCluster(output.terminal, true);
  const measuring = gapsOfKills(cluster, plan, runs, output.terminal);
  const gaps = await unlessAborted(measuring, signal).finally(async () => {
    await cluster.stop();
    Deno.removeSync(data, { recursive: true });
  });
  if (gaps === null) return exitStatus.interrupted;
  const { p50Ms, maxMs } = latencies(gaps);
  return await printFigures(output, { runs, p50Ms, maxMs });
}

async function gapsOfKills(
  cluster: LocalCluster,
  plan: Plan,
  runs: number,
  terminal: Terminal,
): Promise<Samples> {
  await cluster.start([...plan.managers, ...plan.brokers]);
  await whenReady(plan, clientAccess({}));
  const client = await Client.connect({ bootstrap: plan.bootstrap });
  try {
    await makeTopic(managerAsker(client.managers, CREATE_MS), TOPIC, 1);
    const gaps = new Samples(runs);
    for (let run = 1; run <= runs; run += 1) {
      const gapMs = await gapOfOneKill(client, cluster, plan);
      printError(terminal, `kill ${run} of ${runs}: ${gapMs.toFixed(0)} ms`);
      gaps.add(gapMs);
      await whenReady(plan, clientAccess({}));
    }
    return gaps;
  } finally {
    client.close();
  }
}

/** Sends one message after another, kills the leader in between; the longest pause counts. */
async function gapOfOneKill(client: Client, cluster: LocalCluster, plan: Plan): Promise<number> {
  const producer = client.producer({ lingerMs: 0 });
  const value = utf8("x".repeat(100));
  let longestMs = 0;
  let lastMs = systemClock.monotonicMs();
  let killed = false;
  const startMs = lastMs;
  while (lastMs - startMs < SETTLE_MS + WATCH_MS) {
    await producer.send(TOPIC, { value });
    const nowMs = systemClock.monotonicMs();
    if (killed) longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
    if (!killed && nowMs - startMs > SETTLE_MS) {
      const { address } = await client.route(TOPIC, 0);
      const leader = plan.brokers.find((broker) => broker.address === address);
      if (leader !== undefined) cluster.kill(leader.id);
      killed = leader !== undefined;
      lastMs = systemClock.monotonicMs();
    }
  }
  await producer.stop();
  // Failover must not be measured against a replica that is still returning.
  await sleep(systemClock, SETTLE_MS);
  return longestMs;
}
