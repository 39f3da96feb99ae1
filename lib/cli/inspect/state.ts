/**
 * This module lists the state of a replayed state machine as named items, such as accounts, keys,
 * topics or offsets.
 */

import {
  isOpen,
  isRefusing,
  type JobRecord,
  refusesSignal,
  startingVersionOf,
} from "../../coordinator/workflows/job_record.ts";
import { counted } from "../../base/text/units.ts";
import { displayText, EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { formatCents } from "../../apps/bank/amounts.ts";
import { bankApp } from "../../apps/bank/application.ts";
import { BankMachine } from "../../apps/bank/machine.ts";
import { kvApp } from "../../apps/kv/application.ts";
import type { KeyValue } from "../../apps/kv/commands/get.ts";
import { KvMachine } from "../../apps/kv/machine.ts";
import { GroupMachine } from "../../coordinator/machine.ts";
import { MetadataMachine } from "../../manager/metadata/machine.ts";
import { PartitionMachine } from "../../partition/machine.ts";
import type { ReplayedMachine } from "./replay.ts";

/** One named item of a state. */
export interface StatePart {
  readonly name: string;
  readonly value: string;
}

/**
 * Returns whether the committed offsets are exact. A partition's log may discard the payloads of
 * old offset commits, and it periodically stores a summary of all offsets instead. Between a
 * discarded entry and the next summary, the replayed offsets are not exact.
 */
export function areOffsetsExact(machine: ReplayedMachine): boolean {
  return !(machine instanceof PartitionMachine) || machine.isExact();
}

/**
 * Yields the items of a state in a fixed order, so that two states can be compared item by item.
 */
export function* partsOf(
  machine: ReplayedMachine,
  withOffsets = areOffsetsExact(machine),
): Generator<StatePart> {
  if (machine instanceof BankMachine) yield* accountsOf(machine);
  else if (machine instanceof KvMachine) yield* keysOf(machine);
  else if (machine instanceof MetadataMachine) {
    yield* metadataOf(machine);
    yield* refusalsOf(machine.state.refusals);
  } else if (machine instanceof GroupMachine) {
    yield* committedOffsetsOf(machine);
    yield* refusalsOf(machine.members.refusals);
  } else {
    const described = machine.describe();
    yield { name: "first offset", value: String(described.startOffset) };
    yield { name: "end offset", value: String(described.endOffset) };
    const { size, held, scheduleCount } = machine.ids;
    if (size > 0) yield { name: "job ids", value: String(size) };
    if (held.size > 0) yield { name: "held job ids", value: String(held.size) };
    if (scheduleCount > 0) yield { name: "schedules with ticks", value: String(scheduleCount) };
    const { retriedDuplicateCount: duplicates } = machine;
    if (duplicates > 0) yield { name: "retried duplicates", value: String(duplicates) };
    const { ages } = machine.backups;
    if (ages !== null) yield { name: "restored ages", value: String(ages.bounds.length) };
    if (withOffsets) yield* offsetParts(described, "");
  }
}

function* refusalsOf({ size }: { readonly size: number }): Generator<StatePart> {
  if (size > 0) yield { name: "refused requests", value: String(size) };
}

type CommittedOffsets = Pick<ReturnType<PartitionMachine["describe"]>, "groups" | "consumers">;

function* offsetParts(
  { groups, consumers }: CommittedOffsets,
  suffix: string,
): Generator<StatePart> {
  for (const { group, offset } of groups) {
    const value = offset === null ? "nothing committed" : `at ${offset}`;
    yield { name: `group ${group}${suffix}`, value };
  }
  for (const { consumer, nextOffset } of consumers) {
    yield { name: `HTTP consumer ${consumer}${suffix}`, value: `at ${nextOffset}` };
  }
}

function* committedOffsetsOf(machine: GroupMachine): Generator<StatePart> {
  const partitions = [...machine.storedOffsets.all()]
    .sort((left, right) => left.raftGroupId < right.raftGroupId ? -1 : 1);
  for (const { topic, partition, groups, consumers } of partitions) {
    const committedOffsets = { groups: groups.list(), consumers: consumers.list() };
    yield* offsetParts(committedOffsets, ` in ${topic}/${partition}`);
  }
  for (
    const { name, target, definition, lastAtMs, nextAtMs, isPaused } of machine.schedules.list()
  ) {
    const [last, next] = [lastAtMs, nextAtMs]
      .map((tickMs) => tickMs === null ? "none" : new Date(tickMs).toISOString());
    const { cron, zone, everyMs } = definition;
    const times = everyMs === null ? `${cron} (${zone})` : `every ${everyMs} ms`;
    const value = `${times}, last tick ${last}, ${isPaused ? "paused" : `next tick ${next}`}`;
    yield { name: `schedule ${name} of ${target.topic}/${target.partition}`, value };
  }
  for (const { name, sharePartitions } of machine.list()) {
    for (const sharePartition of sharePartitions.values()) {
      for (const { id, status, moved, toMove } of machine.moves.of(sharePartition.number)) {
        yield {
          name: `move task ${id} of ${name}`,
          value: `${status}, ${moved} of ${toMove} moved`,
        };
      }
      const { topic, partition, table } = sharePartition;
      const value = `open from ${table.first}, next ${table.next}`;
      yield { name: `work group ${name} in ${topic}/${partition}`, value };
      for (const offset of machine.failures.offsetsOf(sharePartition)) {
        const errors = machine.failures.of(sharePartition, offset)
          .map(({ attempt, message }) => `attempt ${attempt}: ${message}`);
        const job = `${topic}/${partition}/${offset}`;
        yield { name: `errors of job ${job} in work group ${name}`, value: errors.join("; ") };
      }
      for (const record of machine.records.within(sharePartition.number, 0, Infinity)) {
        yield* partsOfRecord(
          record,
          `job ${topic}/${partition}/${record.offset} in work group ${name}`,
        );
      }
    }
  }
}

function* partsOfRecord(record: JobRecord, job: string): Generator<StatePart> {
  for (const { name, error } of record.steps) {
    if (error === null) continue;
    yield { name: `failed step ${name} of ${job}`, value: `${error.name}: ${error.message}` };
  }
  for (const wait of record.steps.filter(({ refuseLate }) => refuseLate)) {
    const refused = wait.signals?.filter((name) => refusesSignal(record, name)) ?? [];
    const value = isRefusing(wait) && refused.length > 0
      ? `timed out, and refuses ${refused.join(", ")}`
      : isOpen(wait) && "will refuse the signals that miss its timeout";
    if (value) yield { name: `wait ${wait.name} of ${job}`, value };
  }
  if (!record.lifetime) return;
  const { highestVersion, restarts, state, endMessages, signalIds, mismatch, ...flags } =
    record.lifetime;
  const facts = [
    `version ${startingVersionOf(record) ?? "unset"}`,
    `highest version ${highestVersion}`,
    counted(restarts, "restart"),
    `${counted(endMessages.length, "message")} at the end`,
    counted(signalIds.length, "signal id"),
    flags.isCancelling && "cancelling",
    flags.isCleanedUp && "cleaned up",
    mismatch && `${mismatch.isHeld ? "held" : "stopped"}: ${mismatch.reason}`,
  ];
  yield { name: `lifetime of ${job}`, value: facts.filter(Boolean).join(", ") };
  if (state !== null) yield { name: `state of ${job}`, value: state };
}

function* accountsOf(machine: BankMachine): Generator<StatePart> {
  const accounts = itemsOf<readonly [name: string, cents: number]>((last) => {
    const query = bankApp.encodeQuery({ op: "accounts", after: last?.[0] ?? "" });
    return bankApp.decodeResponse(machine.query(query));
  });
  for (const [name, cents] of accounts) {
    yield { name: `account ${name}`, value: formatCents(cents) };
  }
}

function* keysOf(machine: KvMachine): Generator<StatePart> {
  const entries = itemsOf<KeyValue>((last) => {
    const after = last?.key ?? EMPTY_BYTES;
    const query = kvApp.encodeQuery({ op: "list", prefix: EMPTY_BYTES, after });
    return kvApp.decodeResponse(machine.query(query));
  });
  for (const { key, value } of entries) {
    yield { name: `key ${displayText(key)}`, value: displayText(value) };
  }
}

/** Yields the items of all pages. `readPage` returns the page after the item `last`. */
function* itemsOf<Item>(readPage: (last?: Item) => object): Generator<Item> {
  let last: Item | undefined;
  for (let more = true; more;) {
    const page = readPage(last) as { readonly items: readonly Item[]; readonly more: boolean };
    yield* page.items;
    last = page.items.at(-1);
    more = page.more;
  }
}

function* metadataOf({ state }: MetadataMachine): Generator<StatePart> {
  for (const { id, address, alive } of state.sortedBrokers()) {
    yield { name: `broker ${id}`, value: `${address}, ${alive ? "alive" : "dead"}` };
  }
  for (const { name, partitions } of state.sortedTopics()) {
    for (const [number, { replicas, leader }] of partitions.entries()) {
      const nameOf = (id: string) => state.brokerOf(id)?.id ?? id;
      const leaderName = leader === null ? "none" : nameOf(leader);
      const value = `on ${replicas.map(nameOf).join(", ")}, led by ${leaderName}`;
      yield { name: `partition ${name}/${number}`, value };
    }
  }
}
