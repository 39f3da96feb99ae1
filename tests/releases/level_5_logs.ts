/**
 * This module lists the generators of logs that use everything that level 5 adds to the state
 * machines. Those of the managers and of partitions are here, and the key-value store has no change.
 */

import { FIFTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { limits } from "../../lib/base/limits.ts";
import {
  beginBackup,
  confirmBackup,
  setBackupRoutine,
} from "../../lib/manager/metadata/backup_routine.ts";
import { registerBroker } from "../../lib/manager/metadata/brokers.ts";
import { type AnyCommand, encodeCommand } from "../../lib/manager/metadata/command.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import {
  createClosedTopic,
  endRestore,
  openRestore,
  recordOrigin,
} from "../../lib/manager/metadata/restores.ts";
import { applyTimeStep } from "../../lib/manager/metadata/time_steps.ts";
import { deleteTopic } from "../../lib/manager/metadata/topics.ts";
import {
  encodeCommand as encodePartitionCommand,
  type PartitionCommand,
} from "../../lib/partition/commands.ts";
import { ID_HASH_BYTES } from "../../lib/partition/id_table.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../lib/protocol/batch/batch_header.ts";
import { unlimited } from "../manager/metadata/fixture.ts";
import { batchOf, sentBy } from "../partition/support.ts";
import type { DrawnCommand, LogGenerator } from "./generated_logs.ts";
import { COORDINATOR_LOGS } from "./level_5_coordinator_logs.ts";

export const TOPICS = ["mail", "orders"];
export const restoreId = "restore";

/** Returns a command of the managers, which is a feature of its own if level 5 has added it. */
function managerCommand(command: AnyCommand, fields: object): DrawnCommand {
  const feature = command.since === FIFTH_LEVEL ? command.name : undefined;
  return { bytes: encodeCommand(command, fields), feature };
}

export const MANAGER_LOGS: LogGenerator<MetadataMachine> = {
  level: FIFTH_LEVEL,
  machine: MetadataMachine,
  entries: 1_800,
  actions: [
    [30, (random, _, { index }) => {
      const id = `b${random.below(3)}`;
      const addresses = { address: `${id}:1`, publicAddress: "", rack: "", server: "" };
      const fields = { id, replicaId: `r-${id}`, ...addresses };
      const requestId = `q${random.chance(0.05) ? random.below(index) : index}`;
      return { bytes: encodeCommand(registerBroker, fields, requestId), feature: "kept requests" };
    }],
    [1, (random, _, { timeMs }) => {
      const fields = { fromMs: timeMs - random.below(20_000), stepMs: random.below(60_000) };
      return managerCommand(applyTimeStep, fields);
    }],
    [2, (random, _, { timeMs: dateMs }) => {
      const everyMs = random.pick([null, 60_000, 900_000]);
      return managerCommand(setBackupRoutine, { everyMs, dateMs });
    }],
    [1, (_random, _, { timeMs: dateMs }) => managerCommand(beginBackup, { dateMs })],
    [1, () => managerCommand(confirmBackup, {})],
    [2, (random) => {
      const topic = { name: random.pick(TOPICS), partitions: 2, settings: unlimited, options: [] };
      return managerCommand(createClosedTopic, { restoreId, ...topic });
    }],
    [2, (random) => {
      const partitions = Array.from(
        { length: random.between(1, 3) },
        (_, at) => ({ raftGroupId: `t7-${at}`, endOffset: random.below(100) }),
      );
      const origin = { topic: random.pick(TOPICS), clusterId: "lost", partitions };
      return managerCommand(recordOrigin, { restoreId, origin });
    }],
    [1, (random, { state }, { timeMs }) => {
      const fields = { restoreId, topics: state.restoredTopics.size, users: 0 };
      const routine = { everyMs: 30_000, takenAtMs: timeMs - 1, clusterId: `c${random.below(9)}` };
      return {
        bytes: encodeCommand(openRestore, { ...fields, routine }),
        baseline: encodeCommand(openRestore, { ...fields, routine: null }),
        feature: "restores.open.routine",
      };
    }],
    [1, () => managerCommand(endRestore, { restoreId })],
    [1, (random) => managerCommand(deleteTopic, { name: random.pick(TOPICS) })],
  ],
  features: [
    "kept requests",
    "cluster.time_step",
    "backups.set_routine",
    "backups.begin",
    "backups.confirm",
    "restores.record_origin",
    "restores.open.routine",
  ],
  states: { "all kept requests": ({ state }) => state.requests.size >= limits.keptRequests },
};

export function partitionCommand(command: PartitionCommand): DrawnCommand {
  return { bytes: encodePartitionCommand(command) };
}

export const PARTITION_LOGS: LogGenerator<PartitionMachine> = {
  level: FIFTH_LEVEL,
  machine: PartitionMachine,
  entries: 600,
  actions: [
    [4, (random) => ({ bytes: sentBy(random.between(1, 20), random.below(3)) })],
    [4, (random) => ({ bytes: sentBy(FIRST_SINGLE_BATCH_PRODUCER_ID + random.below(50), 0) })],
    [4, (random, _, { timeMs }) =>
      partitionCommand({
        kind: "append_unique",
        batch: batchOf(1),
        idHash: new Uint8Array(ID_HASH_BYTES).fill(random.below(50)),
        dueAtMs: random.pick([0, timeMs + 5_000]),
        uniqueForMs: random.pick([10_000, 600_000]),
      })],
    [1, (random, _, { index, term }) => {
      const producer = { producerId: random.between(1, 20), producerEpoch: 0 };
      const ended = [{ ...producer, decision: { term, index }, commit: true }];
      return partitionCommand({ kind: "close", ended, beganAt: null });
    }],
    [1, () => partitionCommand({ kind: "pin", backupId: "b", pinMs: 30_000, isRenewal: false })],
    [1, (random, _, { index }) => partitionCommand({ kind: "trim", index: random.below(index) })],
    [1, () => partitionCommand({ kind: "stamp" })],
    [1, () => ({ ...partitionCommand({ kind: "evict_senders" }), feature: "evict_senders" })],
    [1, (random, _, { index, timeMs }) => ({
      ...partitionCommand({
        kind: "time_step",
        fromMs: timeMs - random.below(20_000),
        firstIndex: Math.max(1, index - random.below(40)),
        stepMs: random.below(60_000),
      }),
      feature: "time_step",
    })],
  ],
  features: ["evict_senders", "time_step"],
  states: {
    "producers, requests and job ids": ({ senderCounts: { producers, requests }, ids }) =>
      Math.min(producers, requests, ids.size) > 1,
  },
};

export const LEVEL_5_LOGS = [MANAGER_LOGS, PARTITION_LOGS, COORDINATOR_LOGS] as LogGenerator[];
