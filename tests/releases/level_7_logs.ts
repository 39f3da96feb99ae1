/**
 * This module lists the generators of logs that use everything that level 7 adds to the state
 * machines. That of partitions is here, and the key-value store has no change.
 */

import { concatBytes } from "../../lib/base/encoding/bytes.ts";
import { SEVENTH_LEVEL } from "../../lib/base/stored_levels.ts";
import type { Prng } from "../../lib/base/prng.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../lib/protocol/batch/batch_header.ts";
import { encodeCommand, type PartitionCommand } from "../../lib/partition/commands.ts";
import { encodeIds, encodeOffsets, heldExpiry, keyOf } from "../../lib/partition/id_table.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { batchOf } from "../partition/support.ts";
import type { Action, DrawnCommand, LogGenerator } from "./generated_logs.ts";
import { afterRestore, drawIdHash, PARTITION_LOGS as SIXTH_LOGS } from "./level_6_logs.ts";
import { COORDINATOR_LOGS } from "./level_7_coordinator_logs.ts";
import { MANAGER_LOGS } from "./level_7_manager_logs.ts";

type PartitionAction = Action<PartitionMachine>;

/** The longest one exceeds the limit for a held id. */
const drawLifetime = (random: Prng) => random.pick([10_000, 600_000, 2 ** 45]);

function drawRequests(random: Prng): number[] {
  const length = random.between(2, 4);
  return Array.from({ length }, () => FIRST_SINGLE_BATCH_PRODUCER_ID + random.below(300));
}

function held(command: PartitionCommand): DrawnCommand {
  const [bytes, baseline] = [true, false].map((isHeld) => encodeCommand({ ...command, isHeld }));
  return { bytes, baseline, feature: `${command.kind}.isHeld` };
}

const appendHeldId: PartitionAction = (random, _, { timeMs }) =>
  held({
    kind: "append_unique",
    batch: batchOf(1),
    idHash: drawIdHash(random),
    dueAtMs: random.pick([0, timeMs + 5_000]),
    uniqueForMs: drawLifetime(random),
  });

const appendHeldIds: PartitionAction = (random, _, { timeMs }) => {
  const producerIds = drawRequests(random);
  return held({
    kind: "append_new_ids",
    batch: batchOf(producerIds.length),
    idHashes: concatBytes(producerIds.map(() => drawIdHash(random))),
    producerIds,
    dueAtMs: producerIds.map(() => random.pick([0, timeMs + 5_000])),
    uniqueForMs: producerIds.map(() => drawLifetime(random)),
  });
};

/** Some batches have a known request, or a message without a request. */
const appendMerged: PartitionAction = (random) => {
  const producerIds = drawRequests(random);
  const batch = batchOf(producerIds.length + (random.chance(0.1) ? 1 : 0));
  const noIds = { idHashes: new Uint8Array(), dueAtMs: [], uniqueForMs: [] };
  const bytes = encodeCommand({ kind: "append_new_ids", batch, producerIds, ...noIds });
  return { bytes, feature: "merged requests without ids" };
};

const releaseIds: PartitionAction = (random, { ids, endOffset }) => {
  const chosen = [...ids.held.keys()].filter(() => random.chance(0.3));
  const offsets = encodeOffsets([...chosen, random.below(endOffset + 1)]);
  return { bytes: encodeCommand({ kind: "release_ids", offsets }), feature: "release_ids" };
};

const holdIds: PartitionAction = (random) => {
  const idHashes = concatBytes(Array.from({ length: 10 }, () => drawIdHash(random)));
  return { bytes: encodeCommand({ kind: "hold_ids", idHashes }), feature: "hold_ids" };
};

const forgetId: PartitionAction = (random, { endOffset: beforeOffset }) => (
  { bytes: encodeCommand({ kind: "forget_ids", idHash: drawIdHash(random), beforeOffset }) }
);

const restoreHeldId: PartitionAction = (random, { endOffset }) => {
  const [key, offset] = [keyOf(drawIdHash(random)), Math.max(0, endOffset - 1)];
  const ids = encodeIds([{ key, offset, expiresAtMs: heldExpiry(drawLifetime(random)) }]);
  return { bytes: encodeCommand({ kind: "restore_ids", ids }), feature: "restored held ids" };
};

export const PARTITION_LOGS: LogGenerator<PartitionMachine> = {
  level: SEVENTH_LEVEL,
  machine: PartitionMachine,
  entries: 400,
  actions: [
    ...SIXTH_LOGS.actions,
    [1, restoreHeldId],
    ...[appendHeldId, appendHeldIds, appendMerged, releaseIds, holdIds, forgetId]
      .map((action) => [3, afterRestore(action)] as const),
  ],
  features: [
    "append_unique.isHeld",
    "append_new_ids.isHeld",
    "merged requests without ids",
    "release_ids",
    "hold_ids",
    "restored held ids",
  ],
};

export const LEVEL_7_LOGS = [MANAGER_LOGS, PARTITION_LOGS, COORDINATOR_LOGS] as LogGenerator[];
