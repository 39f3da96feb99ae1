/**
 * This module checks that no reader notices a deferral. A read that was slow or met a fault is not
 * judged, because a history that is copied at once would also be late then.
 */

import { fetchMethod } from "../../../../../protocol/mod.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import { HISTORY, QUEUE } from "./settings.ts";

export const READ_KINDS = ["offset", "fetch"] as const;
export type ReadKind = typeof READ_KINDS[number];

const NOT_DEFERRED = "A read of a history finds its deferred entries";
/** A coordinator stops waiting for its entries after this long. */
const SLOW_READ_MS = 900;
/** The request for the entries may have to be repeated for this long after a fault. */
const RECOVERY_MS = 3_000;
/** Without a deferral, a result has its entry after this long. */
export const PASS_MS = 600;
const BOUNDS = { deadlineMs: 5_000 };

export function readHistory(world: MixWorld, session: Session, by: ReadKind): Promise<Call> {
  return session.call({ kind: "read_history", subject: HISTORY }, async ({ startMs }) => {
    const { partitions } = await session.client.recentTopic(HISTORY);
    const deferred = oldestDeferred(world);
    await Promise.all(partitions.map(({ partition }) => read(session, by, partition)));
    const { nowMs, history, judge, operations } = world;
    const isDisturbed = history.faultsBetween(startMs - RECOVERY_MS, nowMs).length > 0;
    if (deferred === null || isDisturbed || nowMs - startMs > SLOW_READ_MS) return;
    operations.add("reads_of_deferred_entries", 1);
    const evidence = () => `the job at offset ${deferred.offset} still has no entry (by ${by})`;
    judge.require(oldestDeferred(world) !== deferred, NOT_DEFERRED, evidence);
  });
}

function read({ client }: Session, by: ReadKind, partition: number): Promise<unknown> {
  if (by === "offset") return client.offset(HISTORY, partition, "latest");
  const request = {
    offset: 0,
    maxBytes: 1,
    minBytes: 0,
    maxWaitMs: 0,
    isolation: "committed",
  } as const;
  return client.partitionRequest(HISTORY, partition, fetchMethod, request, BOUNDS);
}

/** Returns a result that only a deferral can have kept from its history for so long, or null. */
function oldestDeferred({ deployment }: MixWorld) {
  const leader = deployment.coordinatorsOf(QUEUE).find(({ replica }) => replica.isLeader);
  if (!leader || !deployment.dispatchers.get(leader.machine)?.history.isDeferred(QUEUE)) {
    return null;
  }
  const result = leader.machine.results.of(QUEUE)!.oldestUncopied;
  return result && leader.replica.logTimeMs() - result.endedAtMs >= PASS_MS ? result : null;
}
