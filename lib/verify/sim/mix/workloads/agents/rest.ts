/** This module describes how the large values of a cluster differ from their state at rest. */

import { isPinned } from "../../../../../broker/recovery/backup_pins.ts";
import { segmentsOf } from "../../../../../broker/retention/round_boundaries.ts";
import { coordinatorPartitionOf } from "../../../../../client/connection/coordinators.ts";
import type { CoordinatorPartition } from "../../../../../coordinator/coordinator_partition.ts";
import { unusedRangesPage } from "../../../../../coordinator/workflows/values/unused_chunks.ts";
import { OffsetRanges } from "../../../../../partition/offset_ranges.ts";
import { MIN_TRIM_BYTES } from "../../../../../partition/retention_plan.ts";
import type { OffsetRange } from "../../../../../protocol/batch/record_selection.ts";
import { COORDINATOR_TOPIC, valuePartitionOf } from "../../../../../protocol/mod.ts";
import type { ValueReference } from "../../../../../protocol/mod.ts";
import type { Deployment } from "../../../deployment/deployment.ts";
import { AGENTS } from "./ledger.ts";

/** An upper bound for the key and the headers with which a chunk is stored. */
const CHUNK_OVERHEAD_BYTES = 256;

/** Returns a broken promise with its evidence, or null if the values are at rest. */
export function unrestOf(deployment: Deployment): readonly [string, string] | null {
  const coordinator = deployment.coordinatorsOf(AGENTS).find(({ replica }) => replica.isLeader);
  if (coordinator === undefined) return ["The cluster recovers", `${AGENTS} has no coordinator`];
  const { floor } = coordinator.valueHolds;
  if (floor < Infinity) {
    return ["At rest no hold remains", `one keeps the offsets from ${floor} on`];
  }
  const partition = valuePartitionOf(coordinatorPartitionOf(AGENTS));
  if (!deployment.metadata?.topics.get(COORDINATOR_TOPIC)?.partitions[partition]) return null;
  const values = deployment.replicasOf(COORDINATOR_TOPIC, partition)
    .find(({ replica }) => replica.isLeader);
  if (values === undefined) return ["The cluster recovers", "the value partition has no leader"];
  const references = referencesOf(coordinator);
  const offsets = references.flatMap(offsetsOf);
  const range = { from: values.machine.startOffset, to: values.machine.endOffset };
  const unused = unusedRangesOf(coordinator, range);
  const referenced = new Set(offsets.filter((one) => range.from <= one && one < range.to));
  const open = range.to - range.from - unused.countBefore(range.to);
  if (open !== referenced.size || referenced.values().some((offset) => unused.has(offset))) {
    const evidence = `${open} are open, and ${referenced.size} are referenced`;
    return ["At rest exactly the referenced chunks are open", evidence];
  }
  const liveBytes = references
    .reduce((sum, { bytes }) => sum + bytes, offsets.length * CHUNK_OVERHEAD_BYTES);
  const closedBytes = segmentsOf(values).slice(0, -1).reduce((sum, { bytes }) => sum + bytes, 0);
  if (closedBytes <= 2 * liveBytes + MIN_TRIM_BYTES || isPinned(values)) return null;
  return [
    "At rest the closed segments hold at most twice the referenced values",
    `they have ${closedBytes} bytes, and the values ${liveBytes}`,
  ];
}

/** Other queues may share the coordinator. */
function referencesOf({ machine }: CoordinatorPartition): ValueReference[] {
  return [...machine.records.withLargeValues()]
    .flatMap(({ steps }) => steps.flatMap(({ largeValue }) => largeValue ?? []));
}

function offsetsOf({ bounds }: ValueReference): number[] {
  return bounds.flatMap((from, at) =>
    at % 2 === 0 ? Array.from({ length: bounds[at + 1] - from }, (_, index) => from + index) : []
  );
}

/** Collects the pages of the answer that retention gets. */
function unusedRangesOf(
  { machine: { records, limits }, valueHolds }: CoordinatorPartition,
  { from, to }: OffsetRange,
): OffsetRanges {
  const unused = new OffsetRanges();
  for (let next: number | null = from; next !== null;) {
    const page = unusedRangesPage(records, valueHolds, { from: next, to }, limits.pageSpans);
    unused.appendAll(page.bounds ?? []);
    next = page.next;
  }
  return unused;
}
