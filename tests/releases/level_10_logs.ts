/**
 * This module lists the generators of logs at level 10. They have the commands of the earlier levels,
 * and the new ones that a single server never writes. The coordinator's new changes are in
 * `level_10_data.ts`, and in the simulations of `level_10_machines_test.ts`.
 */

import { TENTH_LEVEL as level } from "../../lib/base/levels.ts";
import { encodeCommand } from "../../lib/manager/metadata/command.ts";
import { confirmMajority } from "../../lib/manager/metadata/history.ts";
import { setLeaderRack } from "../../lib/manager/metadata/leader_rack.ts";
import type { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { barOverloadedRack, chooseNearRack } from "../../lib/manager/metadata/near_racks.ts";
import { encodeCommand as encodePartitionCommand } from "../../lib/partition/commands.ts";
import type { PartitionMachine } from "../../lib/partition/machine.ts";
import { COORDINATOR_TOPIC } from "../../lib/protocol/mod.ts";
import type { Action, LogGenerator } from "./generated_logs.ts";
import { PARTITION_LOGS } from "./level_8_logs.ts";
import { COORDINATOR_LOGS } from "./level_9_coordinator_logs.ts";
import { MANAGER_LOGS } from "./level_9_logs.ts";

const RACKS = ["east", "west"];

const chooseRack: Action<MetadataMachine> = (random, { state }, { term }) => {
  const topic = state.topics.get(COORDINATOR_TOPIC);
  if (topic === undefined) return null;
  const { raftGroupId } = random.pick(topic.partitions);
  const choice = { term, raftGroupId, rack: random.pick([...RACKS, null]) };
  return { bytes: encodeCommand(chooseNearRack, choice), feature: "a near rack" };
};

const barRack: Action<MetadataMachine> = (random, _, { term }) => ({
  bytes: encodeCommand(barOverloadedRack, { term, rack: random.pick(RACKS) }),
  feature: "an overloaded rack",
});

const clearRack: Action<MetadataMachine> = (random) => ({
  bytes: encodeCommand(setLeaderRack, { rack: null, isOff: random.chance(0.2) }),
});

const confirm: Action<MetadataMachine> = (_random, _, { term }) => (
  { bytes: encodeCommand(confirmMajority, { term }), feature: "a confirmed majority" }
);

/** Some earmarks and fences belong to an earlier reign than the last fence. */
const reignAt = (random, index: number) => Math.floor(index / 50) + random.below(2);

const earmark: Action<PartitionMachine> = (random, { endOffset }, { index }) => {
  const lease = { sharePartition: 1, worker: "w", lastSequence: index, delivery: index };
  const admittedTo = Math.max(0, endOffset - random.below(20));
  const reign = reignAt(random, index);
  return { bytes: encodePartitionCommand({ kind: "earmark", reign, ...lease, admittedTo }) };
};

const fence: Action<PartitionMachine> = (random, _, { index }) => ({
  bytes: encodePartitionCommand({ kind: "fence_earmarks", reign: reignAt(random, index) }),
  feature: "fence_earmarks",
});

export const LEVEL_10_LOGS = [
  {
    ...MANAGER_LOGS,
    level,
    actions: [...MANAGER_LOGS.actions, [12, chooseRack], [2, barRack], [2, clearRack], [
      2,
      confirm,
    ]],
    features: ["a near rack", "an overloaded rack", "a confirmed majority"],
  },
  {
    ...PARTITION_LOGS,
    level,
    actions: [...PARTITION_LOGS.actions, [12, earmark], [2, fence]],
    features: ["fence_earmarks"],
    states: { "an earmark": ({ earmarks }) => !earmarks.isEmpty },
  },
  { ...COORDINATOR_LOGS, level, features: ["write.refuseLate", "write.largeValue"] },
] as LogGenerator[];
