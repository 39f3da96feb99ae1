/**
 * If the broker that leads a queue's partition also coordinates the queue, it commits a waiting
 * worker's lease together with the message. See `../../coordinator/jobs/earmarks/DESIGN.md`.
 */

import type { Packable } from "../../base/encoding/msgpack.ts";
import { EARMARKS_LEVEL } from "../../base/levels.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import type { Applied } from "../../consensus/multiraft/replica.ts";
import type { EarmarkOffer } from "../../coordinator/jobs/earmarks/earmarks.ts";
import { encodeCommand } from "../../partition/commands.ts";
import type { fenceEarmarksMethod } from "../../protocol/jobs/earmarks.ts";
import type { RequestOf, ResponseOf } from "../../protocol/method.ts";
import { proposeBoundsCommand, type ServedPartition } from "../served_partition.ts";

/** The data of a log entry, and the batch that it is or contains. */
export interface BatchEntry {
  readonly data: Uint8Array;
  readonly batch: Uint8Array;
}

/** Appends batches as consecutive entries, and returns their responses when they are committed. */
export async function proposeBatches(
  partition: ServedPartition,
  batches: readonly BatchEntry[],
  timeMs: LogMs = partition.replica.logTimeMs(),
): Promise<Packable[]> {
  const { replica, machine } = partition;
  const earmarks = replica.level >= EARMARKS_LEVEL ? partition.localEarmarks() : null;
  const entries: Uint8Array[] = [];
  const offers: EarmarkOffer[] = [];
  for (const [at, { data, batch }] of batches.entries()) {
    // Jobs start in their order, so an earmark behind a batch without one would seldom be used.
    const offer = offers.length === at && earmarks?.offer(partition, machine.endOffset, batch);
    if (offer) {
      offers.push(offer);
      entries.push(encodeCommand(offer.command));
    }
    entries.push(data);
  }
  if (entries.length === 1) return [(await replica.propose(entries[0], timeMs)).response];
  const applied: Applied[] = [];
  try {
    applied.push(await replica.proposeTogether(entries, timeMs, (one) => void applied.push(one)));
  } catch (thrown) {
    for (const offer of offers) offer.settle(null);
    throw thrown;
  }
  const results = applied.filter((_, at) => at % 2 === 1 || at >= 2 * offers.length);
  offers.forEach((offer, at) => offer.settle(machine.earmarks.at(results[at].id.index)));
  return results.map(({ response }) => response);
}

/** Returns every earmark that an earlier coordinator can ever use. */
export async function fenceEarmarks(
  partition: ServedPartition,
  { reign }: RequestOf<typeof fenceEarmarksMethod>,
): Promise<ResponseOf<typeof fenceEarmarksMethod>> {
  partition.requireLeader("take over the queue of");
  await proposeBoundsCommand(partition, { kind: "fence_earmarks", reign });
  return { earmarks: partition.machine.earmarks.list() };
}
