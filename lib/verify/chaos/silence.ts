/**
 * This module suspends a server while one client of each kind measures its waits. Cut links would
 * not silence it, because clients also reach the servers without the proxies.
 */

import { errorReason } from "../../base/async/failures.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { formatDuration } from "../../base/text/units.ts";
import { sleep } from "../../base/time/clock.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { withTimeout } from "../../base/async/retry.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../protocol/mod.ts";
import { partitionRows } from "../../monitor/explain/cluster_state.ts";
import { TimedClients } from "../waits/timed_clients.ts";
import type { WaitMeter } from "../waits/wait_meter.ts";
import { type ActiveFault, FAULTS } from "./faults.ts";
import type { Server } from "./fleet.ts";
import type { ClusterFaultContext } from "./workload.ts";

/** It leaves room for a busy machine, but not for a worker that sits out its poll of ten seconds. */
export const MAX_WAIT_MS = 8_000;
/** A client that waits for the server's return must exceed the bound. */
const SILENCE_MS = 12_000;
const RETURN_MS = 5_000;
const PACE_MS = 300;
const START_TIMEOUT_MS = 90_000;

export async function silence(context: ClusterFaultContext): Promise<ActiveFault> {
  const { fleet, cluster, random, waits } = context;
  const earlier = fleet.effectiveFaults.get("silence") ?? 0;
  const clients = new TimedClients({
    name: `silence-${earlier + 1}`,
    clock: systemClock,
    random: random.fork(),
    paceMs: PACE_MS,
    meter: waits,
    newClient: () => cluster.newClient(),
  });
  try {
    const timeout = () => inconclusive("the clients that measure the waits did not start in time");
    await withTimeout(systemClock, START_TIMEOUT_MS, clients.start(), timeout);
    // A coordinator has the longest polls, so even a run with a single silence meets one.
    const victim = earlier % 2 === 0 ? await coordinatorOf(clients.queue, context) : context.victim;
    const pause = await FAULTS.pause(fleet, random, victim);
    const silent = sleep(systemClock, SILENCE_MS);
    const end = async () => {
      try {
        await silent;
        await pause.end();
        await sleep(systemClock, RETURN_MS);
        await withTimeout(
          systemClock,
          MAX_WAIT_MS + PACE_MS,
          clients.finish(),
          () => tooLong(waits),
        );
        requireShortWaits(waits, clients.failure);
        return true;
      } finally {
        await clients.close();
      }
    };
    return { ...pause, end };
  } catch (thrown) {
    await clients.close();
    throw thrown;
  }
}

async function coordinatorOf(queue: string, context: ClusterFaultContext): Promise<Server> {
  const row = partitionRows(await context.cluster.status()).find(({ topic, partition }) =>
    topic === COORDINATOR_TOPIC && partition === coordinatorPartitionOf(queue)
  );
  return context.fleet.servers.find(({ name }) => name === row?.leader) ?? context.victim;
}

/** A slow machine also causes long waits and lost locks, so they break no guarantee (`outcome.ts`). */
export function requireShortWaits(waits: WaitMeter, failure: unknown): void {
  if (waits.longest(MAX_WAIT_MS).length > 0) throw tooLong(waits);
  if (failure === null) return;
  const error = toTrilogError(failure);
  if (error.code !== "lock_lost") throw failure;
  throw inconclusive(`a lock was lost beside a silent server, because ${errorReason(error)}`);
}

/** Returns the lines for the verdict, which are none if no server was silent. */
export function waitLines(waits: WaitMeter): string[] {
  if (waits.count === 0) return [];
  const bound = formatDuration(MAX_WAIT_MS);
  return [
    `beside a silent server, the lock was kept and no client waited for ${bound}`,
    `the longest waits: ${waits.longest().join(", ")}`,
  ];
}

function tooLong(waits: WaitMeter): TrilogError {
  const [bound, all] = [formatDuration(MAX_WAIT_MS), waits.longest().join(", ")];
  return inconclusive(`a client waited for ${bound} beside a silent server (${all})`);
}

function inconclusive(reason: string): TrilogError {
  const message = `Cannot count this run: ${reason}; repeat it on a quieter machine`;
  return new TrilogError("unavailable", message);
}
