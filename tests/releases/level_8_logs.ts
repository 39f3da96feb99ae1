/**
 * This module lists the generators of logs that use everything that level 8 adds to the state
 * machines. Those of the managers and of partitions are here, and the key-value store has no change.
 */

import { EIGHTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../lib/protocol/batch/batch_header.ts";
import { registerBroker } from "../../lib/manager/metadata/brokers.ts";
import { encodeCommand } from "../../lib/manager/metadata/command.ts";
import { relaxProbation, setLeaderRack } from "../../lib/manager/metadata/leader_rack.ts";
import type { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { deleteTopic } from "../../lib/manager/metadata/topics.ts";
import { encodeCommand as encodePartitionCommand } from "../../lib/partition/commands.ts";
import type { PartitionMachine } from "../../lib/partition/machine.ts";
import { batchOf } from "../partition/support.ts";
import type { Action, LogGenerator } from "./generated_logs.ts";
import { afterRestore, drawIdHash } from "./level_6_logs.ts";
import { PARTITION_LOGS as SEVENTH_PARTITION_LOGS } from "./level_7_logs.ts";
import { BROKERS, MANAGER_LOGS as SEVENTH_MANAGER_LOGS } from "./level_7_manager_logs.ts";
import { COORDINATOR_LOGS } from "./level_8_coordinator_logs.ts";

const RACKS = ["east", "west"];

const registerInRack: Action<MetadataMachine> = (random, { state }, { index }) => {
  const id = random.pick(BROKERS);
  const replicaId = state.brokers.get(id)?.replicaId ?? `r${index}`;
  const place = { address: `${id}:1`, publicAddress: "", rack: random.pick(RACKS), server: "" };
  return { bytes: encodeCommand(registerBroker, { id, replicaId, ...place }) };
};

const chooseRack: Action<MetadataMachine> = (random) => {
  const rack = random.pick([...RACKS, ...RACKS, null, "north"]);
  return { bytes: encodeCommand(setLeaderRack, { rack, isOff: false }), feature: "a leader rack" };
};

const relax: Action<MetadataMachine> = (random, { state: { probations } }, { term }) => {
  if (probations.size === 0) return null;
  const { broker, version, isActive } = random.pick([...probations.values()]);
  const feature = isActive ? "the end of a probation" : "a forgotten probation";
  return { bytes: encodeCommand(relaxProbation, { term, broker, version }), feature };
};

const deleteMissingTopic: Action<MetadataMachine> = (random) => ({
  bytes: encodeCommand(deleteTopic, { name: "missing" }, `q${random.below(20)}`),
  feature: "a stored refusal",
});

export const MANAGER_LOGS: LogGenerator<MetadataMachine> = {
  ...SEVENTH_MANAGER_LOGS,
  level: EIGHTH_LEVEL,
  actions: [
    ...SEVENTH_MANAGER_LOGS.actions,
    [6, registerInRack],
    [1, chooseRack],
    [4, relax],
    [2, deleteMissingTopic],
  ],
  features: [
    "a leader rack",
    "the end of a probation",
    "a forgotten probation",
    "a stored refusal",
  ],
};

const restoreAges: Action<PartitionMachine> = (random, { endOffset: to }) => {
  const ages = [{ to, ageMs: random.below(600_000) }];
  return { bytes: encodePartitionCommand({ kind: "restore_ages", ages }), feature: "restore_ages" };
};

const resumeAges: Action<PartitionMachine> = () => (
  { bytes: encodePartitionCommand({ kind: "resume_ages" }), feature: "resume_ages" }
);

const retryAppend: Action<PartitionMachine> = (random) => {
  const producerId = FIRST_SINGLE_BATCH_PRODUCER_ID + random.below(300);
  const fields = {
    batch: batchOf(1, { producerId, producerEpoch: 0, baseSequence: 0 }),
    idHash: drawIdHash(random),
    dueAtMs: 0,
    uniqueForMs: 600_000,
    isHeld: false,
  };
  const [bytes, baseline] = [true, false].map((isRetry) =>
    encodePartitionCommand({ kind: "append_unique", ...fields, isRetry })
  );
  return { bytes, baseline, feature: "append_unique.isRetry" };
};

export const PARTITION_LOGS: LogGenerator<PartitionMachine> = {
  ...SEVENTH_PARTITION_LOGS,
  level: EIGHTH_LEVEL,
  actions: [
    ...SEVENTH_PARTITION_LOGS.actions,
    [1, restoreAges],
    [1, afterRestore(resumeAges)],
    [8, afterRestore(retryAppend)],
  ],
  features: ["restore_ages", "resume_ages", "append_unique.isRetry"],
};

export const LEVEL_8_LOGS = [MANAGER_LOGS, PARTITION_LOGS, COORDINATOR_LOGS] as LogGenerator[];
