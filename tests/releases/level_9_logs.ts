/**
 * This module lists the generators of logs that use everything that level 9 adds to the state
 * machines. Those of the managers and of the key-value store are here, and partitions have no change.
 */

import { kvApp } from "../../lib/apps/kv/application.ts";
import { encodeStoreEntry, StorePartitionMachine } from "../../lib/apps/kv/partition_machine.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { NINTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { limits } from "../../lib/base/limits.ts";
import { encodeCommand } from "../../lib/manager/metadata/command.ts";
import { JUMP_DRAWS, jumpAfterCopy } from "../../lib/manager/metadata/copy_jump.ts";
import type { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { createClosedTopic } from "../../lib/manager/metadata/restores.ts";
import { createTopic } from "../../lib/manager/metadata/topics.ts";
import { COORDINATOR_TOPIC, INTERNAL_PARTITIONS } from "../../lib/protocol/mod.ts";
import { unlimited } from "../manager/metadata/fixture.ts";
import type { Action, LogGenerator } from "./generated_logs.ts";
import { restoreId } from "./level_5_logs.ts";
import { MANAGER_LOGS as EIGHTH_MANAGER_LOGS } from "./level_8_logs.ts";
import { COORDINATOR_LOGS } from "./level_9_coordinator_logs.ts";

/** The first entries of a log leave the brokers empty, so that they can be removed. */
const EMPTY_ENTRIES = 100;

const createInternalTopic: Action<MetadataMachine> = (_random, _, { index }) => {
  const topic = { name: COORDINATOR_TOPIC, partitions: INTERNAL_PARTITIONS, settings: unlimited };
  return index < EMPTY_ENTRIES ? null : { bytes: encodeCommand(createTopic, topic) };
};

const beginRestore: Action<MetadataMachine> = (_random, _, { index }) => {
  const topic = { restoreId, name: "restored", partitions: 1, settings: unlimited, options: [] };
  return index < EMPTY_ENTRIES ? null : { bytes: encodeCommand(createClosedTopic, topic) };
};

const JUMPS: Readonly<Record<string, (machine: MetadataMachine) => boolean>> = {
  "a jump": () => true,
  "a jump with value partitions": ({ state }) => state.topics.has(COORDINATOR_TOPIC),
  "a jump during a restore": ({ state }) => state.restoredTopics.has("restored"),
};

const jump: Action<MetadataMachine> = (random, machine) => ({
  bytes: encodeCommand(jumpAfterCopy, { draw: random.below(JUMP_DRAWS) }),
  feature: random.pick(Object.keys(JUMPS).filter((feature) => JUMPS[feature](machine))),
});

export const MANAGER_LOGS: LogGenerator<MetadataMachine> = {
  ...EIGHTH_MANAGER_LOGS,
  level: NINTH_LEVEL,
  entries: 600,
  actions: [...EIGHTH_MANAGER_LOGS.actions, [1, createInternalTopic], [2, beginRestore], [2, jump]],
  features: Object.keys(JUMPS),
  refusals: {},
};

const WRITES_PER_ENTRY = 100;
/** From this entry on, the store may have had enough changes to evict the oldest. */
const EVICTING_ENTRY = limits.watchedChanges / WRITES_PER_ENTRY;

const writeKeys: Action<StorePartitionMachine> = (random, _, { index }) => {
  const commands = Array.from({ length: WRITES_PER_ENTRY }, (_, at) => {
    const write = { requestId: `${index}.${at}`, key: utf8(`é${random.below(200)}`) };
    const ttlMs = random.pick([null, 1_000, 60_000]);
    return kvApp.encodeCommand(
      random.chance(0.1)
        ? { op: "delete", ...write }
        : { op: "set", ...write, value: utf8("1"), ttlMs },
    );
  });
  const feature = index > EVICTING_ENTRY ? "evicted keys" : undefined;
  return { bytes: encodeStoreEntry(commands), feature };
};

/** A time in the past raises nothing, and one in the future is that of a wrong clock. */
const raiseRevision: Action<StorePartitionMachine> = (random, _, context) => {
  const timeMs = context.timeMs + random.pick([0, 0, -60_000, 5_000]);
  const bytes = encodeStoreEntry([kvApp.encodeCommand({ op: "raise", timeMs })]);
  return { bytes, feature: "raise" };
};

const STORE_LOGS: LogGenerator<StorePartitionMachine> = {
  level: NINTH_LEVEL,
  machine: StorePartitionMachine,
  entries: 140,
  actions: [[8, writeKeys], [1, raiseRevision]],
  features: ["raise", "evicted keys"],
};

export const LEVEL_9_LOGS = [MANAGER_LOGS, STORE_LOGS, COORDINATOR_LOGS] as LogGenerator[];
