/**
 * This module lists the generators of logs that mix everything that level 6 adds with the commands
 * of level 5. Those of the managers and of partitions are here, and the key-value store has no change.
 */

import { concatBytes } from "../../lib/base/encoding/bytes.ts";
import { SIXTH_LEVEL } from "../../lib/base/stored_levels.ts";
import type { Prng } from "../../lib/base/prng.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../lib/protocol/batch/batch_header.ts";
import { initialise } from "../../lib/manager/metadata/brokers.ts";
import { type AnyCommand, encodeCommand } from "../../lib/manager/metadata/command.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { openCluster, openRestore } from "../../lib/manager/metadata/restores.ts";
import { configureTopic, createConfiguredTopic } from "../../lib/manager/metadata/topic_options.ts";
import { alterTopic, deleteTopic } from "../../lib/manager/metadata/topics.ts";
import { encodeIds, ID_HASH_BYTES, keyOf } from "../../lib/partition/id_table.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { LAST_RANGE } from "../../lib/protocol/topics/epoch_offsets.ts";
import { optionsChecksum, UNTIL_DONE } from "../../lib/protocol/topics/topic_options.ts";
import { unlimited } from "../manager/metadata/fixture.ts";
import { batchOf } from "../partition/support.ts";
import type { Action, DrawnCommand, LogGenerator } from "./generated_logs.ts";
import * as fifth from "./level_5_logs.ts";
import { COORDINATOR_LOGS } from "./level_6_coordinator_logs.ts";

const TOPICS = [...fifth.TOPICS, "later"];
const SAME_RETENTION = { retentionBytes: null, retentionMs: null };

/** Returns a command of the managers whose feature is what it does differently with `other` fields. */
function withFields(
  feature: string,
  command: AnyCommand,
  fields: object,
  other: object,
): DrawnCommand {
  const baseline = encodeCommand(command, { ...fields, ...other });
  return { feature, bytes: encodeCommand(command, fields), baseline };
}

const finishRestore: Action<MetadataMachine> = (random, { state }) => {
  const offsetRange = random.chance(0.1) ? LAST_RANGE + 1 : random.between(1, LAST_RANGE);
  const counts = { topics: state.restoredTopics.size, users: 0 };
  const fields = { restoreId: fifth.restoreId, ...counts, routine: null, offsetRange };
  const accepted = state.isClosed ? "a restore into a closed cluster" : "restores.open.offsetRange";
  const feature = offsetRange > LAST_RANGE ? "too high a range" : accepted;
  return withFields(feature, openRestore, fields, { offsetRange: 0 });
};

const configure: Action<MetadataMachine> = (random, { state }, { index }) => {
  const name = random.pick(TOPICS);
  const retention = { retentionBytes: null, retentionMs: index * 60_000 };
  const fields = { name, ...retention, options: [{ name: "tag", value: `é${index}` }] };
  const options = state.topicOptions.get(name) ?? [];
  const current = optionsChecksum(options);
  const withRetention = optionsChecksum(options, state.topics.get(name)?.settings);
  const [feature, ifChecksum, other] = random.pick(
    [
      ["a current checksum", current, current + 1],
      ["a checksum with the retention", withRetention, current + 1],
      ["an outdated checksum", current + 1, null],
    ] as const,
  );
  return withFields(feature, configureTopic, { ...fields, ifChecksum }, { ifChecksum: other });
};

const MANAGER_LOGS: LogGenerator<MetadataMachine> = {
  level: SIXTH_LEVEL,
  machine: MetadataMachine,
  entries: 300,
  actions: [
    ...fifth.MANAGER_LOGS.actions,
    [2, () => {
      const fields = { clusterId: "new", isClosed: true };
      return withFields("cluster.initialise.isClosed", initialise, fields, { isClosed: false });
    }],
    [4, () => ({ bytes: encodeCommand(openCluster, {}), feature: "cluster.open" })],
    [4, finishRestore],
    [5, configure],
    [4, (random) => {
      const options = [{ name: UNTIL_DONE, value: `${random.chance(0.7)}` }];
      const fields = { name: random.pick(TOPICS), partitions: 1, settings: unlimited, options };
      return { bytes: encodeCommand(createConfiguredTopic, fields) };
    }],
    [3, (random) => {
      const fields = { name: random.pick(TOPICS), partitions: random.between(2, 3) };
      return { bytes: encodeCommand(alterTopic, { ...fields, ...SAME_RETENTION }) };
    }],
    [2, (random) => ({ bytes: encodeCommand(deleteTopic, { name: random.pick(TOPICS) }) })],
  ],
  features: [
    "cluster.initialise.isClosed",
    "cluster.open",
    "a restore into a closed cluster",
    "restores.open.offsetRange",
    "too high a range",
    "a current checksum",
    "a checksum with the retention",
    "an outdated checksum",
  ],
  states: {
    "the first offsets of a new queue and of its added partitions": ({ state }) =>
      state.topics.values().some(({ partitions }) =>
        partitions.length > 1 &&
        partitions.every(({ raftGroupId }) => state.firstOffsets.has(raftGroupId))
      ),
  },
};

/** A partition refuses a restore once a client has written to it, so each log begins with one. */
const RESTORE_ENTRIES = 40;

export function afterRestore(action: Action<PartitionMachine>): Action<PartitionMachine> {
  return (random, machine, context) =>
    context.index > RESTORE_ENTRIES ? action(random, machine, context) : null;
}

export const drawIdHash = (random: Prng) => new Uint8Array(ID_HASH_BYTES).fill(random.below(200));

/** Some pages overlap with earlier ones, and some reach beyond the restored messages. */
const restoreIds: Action<PartitionMachine> = (random, { endOffset }, { timeMs }) => {
  const first = Math.max(0, endOffset - random.between(2, 5));
  const ids = encodeIds([first, first + 1, first + 2].map((offset) => (
    { key: keyOf(drawIdHash(random)), offset, expiresAtMs: timeMs + random.below(600_000) }
  )));
  return { ...fifth.partitionCommand({ kind: "restore_ids", ids }), feature: "restore_ids" };
};

/** Some batches have a known id, a known request, or a message without an id. */
const appendNewIds: Action<PartitionMachine> = (random, _, { timeMs }) => {
  const length = random.between(2, 4);
  const forEach = <Item>(draw: () => Item) => Array.from({ length }, draw);
  const command = fifth.partitionCommand({
    kind: "append_new_ids",
    batch: batchOf(random.chance(0.1) ? length + 1 : length),
    idHashes: concatBytes(forEach(() => drawIdHash(random))),
    producerIds: forEach(() => FIRST_SINGLE_BATCH_PRODUCER_ID + random.below(300)),
    dueAtMs: forEach(() => random.pick([0, timeMs + 5_000])),
    uniqueForMs: forEach(() => random.pick([10_000, 600_000])),
  });
  return { ...command, feature: "append_new_ids" };
};

export const PARTITION_LOGS: LogGenerator<PartitionMachine> = {
  level: SIXTH_LEVEL,
  machine: PartitionMachine,
  entries: 300,
  actions: [
    ...fifth.PARTITION_LOGS.actions.map(([weight, one]) => [weight, afterRestore(one)] as const),
    [
      1,
      (_, { endOffset: after }) =>
        fifth.partitionCommand({ kind: "restore_at", after, offset: after, batch: batchOf(3) }),
    ],
    [1, restoreIds],
    [6, afterRestore(appendNewIds)],
  ],
  features: ["restore_ids", "append_new_ids"],
};

export const LEVEL_6_LOGS = [MANAGER_LOGS, PARTITION_LOGS, COORDINATOR_LOGS] as LogGenerator[];
