/**
 * PURE. This module states the invariants of the replicated tables of work groups. Checking them
 * visits the whole state, so only simulations and tests do it.
 */

import { assert } from "../../../base/assert.ts";
import { senderOf } from "../../../protocol/jobs/job_steps.ts";
import type { GroupMachine } from "../../machine.ts";
import type { SharePartition, WorkGroup } from "../table/work_group.ts";
import { MAX_ATTEMPTS_PER_JOB } from "../failures/failure_log.ts";
import {
  bytesOfMessage,
  bytesOfNotice,
  type CoordinatorOutbox,
} from "../../workflows/outbox/outbox.ts";
import { bytesOfId, bytesOfResult } from "../results/group_results.ts";
import { isOpen, lifetimeOf, measured } from "../../workflows/job_record.ts";
import { PartitionRecords } from "../../workflows/record_table.ts";
import { isUnfinished } from "../../workflows/step_context.ts";
import { STATES } from "../table/job_states.ts";

/** Throws an `AssertionError` if a table is inconsistent. Returns the number of examined items. */
export function checkTables(machine: GroupMachine): number {
  const { limits, records, results, failures } = machine;
  let items = checkOutbox(machine.outbox);
  for (const group of machine.list()) {
    items += checkResults(machine, group);
    for (const owner of group.sharePartitions.values()) {
      items += checkJobs(owner) + checkFailures(machine, owner) + checkRecords(machine, owner);
      checkMoveTasks(machine, owner);
    }
  }
  const numbers = [...records.sharePartitions()];
  assert(numbers.every((one) => machine.hasSharePartition(one)), "records have a share partition");
  const recordBytes = sumOf(numbers, (number) => records.of(number)!.bytes);
  assert(records.bytes === recordBytes, "the size of all records is the sum of their sizes");
  assert(results.bytes <= limits.resultsBytes, "the results are within their limit");
  assert(failures.bytes <= limits.failuresBytes, "the stored errors are within their limit");
  return items;
}

function checkJobs({ table }: SharePartition): number {
  const spans = [...table.list()];
  for (const state of STATES.filter((state) => state !== "finished")) {
    const count = sumOf(spans, (jobs) => jobs.state === state ? jobs.to - jobs.from : 0);
    assert(table.count(state) === count, `the count of ${state} jobs equals the table`);
  }
  assert(table.touchedTo <= table.next, "only scanned jobs have been changed");
  for (const { to, state, attempts, wasDelivered } of spans) {
    const isRunning = state === "leased" || state === "invisible";
    assert(!isRunning || attempts > 0 || wasDelivered, "a running job counts as delivered");
    assert(to <= table.touchedTo || state === "waiting", "the jobs that backups omit are waiting");
  }
  assert(
    table.deadLetterPartitions === 0 || table.count("dead") > 0,
    "the partitions of dead letters are fixed only while a job is dead",
  );
  return spans.length;
}

function checkFailures({ failures }: GroupMachine, owner: SharePartition): number {
  const offsets = failures.offsetsOf(owner);
  for (const offset of offsets) {
    assert(isUnfinished(owner, offset), "errors are stored only for unfinished jobs");
    assert(failures.of(owner, offset).length <= MAX_ATTEMPTS_PER_JOB, "a job keeps few errors");
  }
  return offsets.length;
}

function checkResults(machine: GroupMachine, { name }: WorkGroup): number {
  const results = machine.results.of(name);
  const isKept = machine.keepResultsMs(name) > 0;
  assert((results !== undefined) === isKept, "a group has results exactly if it keeps them");
  if (results === undefined) return 0;
  const [list, ids] = [results.list(), results.listIds()];
  const ownerOf = ({ sharePartition }: { sharePartition: number }) => {
    const owner = machine.sharePartition(sharePartition);
    assert(owner?.group === name, "results and ids belong to a share partition of their group");
    return owner;
  };
  for (const [at, result] of list.entries()) {
    assert(!isUnfinished(ownerOf(result), result.offset), "only finished jobs have results");
    assert(at === 0 || list[at - 1].sequence < result.sequence, "results are in sequence");
  }
  for (const id of ids) assert(mayRun(ownerOf(id), id.offset), "finished jobs have no open id");
  assert(results.bytes === sumOf(list, bytesOfResult), "the size of results is their sum");
  assert(results.jobCount === sumOf(list, ({ count }) => count), "the results are counted");
  assert(results.idBytes === sumOf(ids, bytesOfId), "the size of ids is their sum");
  return list.length + ids.length;
}

function checkRecords(machine: GroupMachine, owner: SharePartition): number {
  const stored = machine.records.of(owner.number);
  if (stored === undefined) return 0;
  assert(machine.group(owner.group)!.settings.steps, "only groups with steps have records");
  const counted = new PartitionRecords();
  let items = 0;
  for (const record of stored.records.values()) {
    const { offset, steps, signals, bytes } = record;
    assert(mayRun(owner, offset), "the record of a job is deleted when the job finishes");
    assert(bytes === measured(record).bytes, "the size of a record equals its content");
    assert(haveDistinctNames(steps), "a job stores each step once");
    const withoutIds = signals.filter(({ digest }) => !digest);
    assert(haveDistinctNames(withoutIds), "only signals with ids queue behind their name");
    const { version, highestVersion, isCleanedUp } = lifetimeOf(record);
    assert((version ?? 0) <= highestVersion, "the highest version of a job never falls");
    const state = owner.table.at(offset)?.state;
    assert(!isCleanedUp || state === "dead" || state === "copied", "a cleaned-up job stays dead");
    const waits = steps.filter((step) => isOpen(step) && step.children === null);
    assert(waits.length <= 1, "a job has one open wait for a time or a signal");
    counted.count(record, 1);
    items += 1 + steps.length;
  }
  const counts = [
    "begunCount",
    "childCount",
    "failedCount",
    "endMessageCount",
    "restartedCount",
  ] as const;
  for (const total of ["bytes", "earlyBytes", ...counts] as const) {
    assert(stored[total] === counted[total], `${total} of a share partition equals its records`);
  }
  for (const set of ["parents", "cancelled", "succeeded", "newChildren", "mismatched"] as const) {
    const isEqual = stored[set].symmetricDifference(counted[set]).size === 0;
    assert(isEqual, `${set} of a share partition equals its records`);
  }
  return items;
}

function checkOutbox({ unrouted, queues, notices, groupBytes, bytes }: CoordinatorOutbox): number {
  const lists = [...unrouted.values(), ...queues.values().map(({ messages }) => messages)];
  const hasEmptyList = [...lists, ...notices.values()].some(({ length }) => length === 0);
  assert(!hasEmptyList, "no list of the outbox is empty");
  for (const { batchLength, messages } of queues.values()) {
    assert(batchLength > 0 && batchLength <= messages.length, "each queue begins with a batch");
  }
  const numbers = new Set(queues.values().map(({ number }) => number));
  assert(numbers.size === queues.size, "the batches of the outbox have distinct numbers");
  for (const list of notices.values()) {
    const isOrdered = list.every(({ number }, at) => at === 0 || list[at - 1].number < number);
    assert(isOrdered, "the notices for a group are in the order of their numbers");
  }
  const entries = [
    ...lists.flat().map((message) => ({ sender: message.sender, bytes: bytesOfMessage(message) })),
    ...[...notices.values()].flat()
      .map(({ notice }) => ({ sender: senderOf(notice), bytes: bytesOfNotice(notice) })),
  ];
  const bySender = Map.groupBy(entries, ({ sender }) => sender);
  assert(groupBytes.size === bySender.size, "the outbox lists the groups that have entries");
  for (const [sender, own] of bySender) {
    const sum = sumOf(own, ({ bytes }) => bytes);
    assert(groupBytes.get(sender) === sum, "a group's share of the outbox equals its entries");
  }
  assert(bytes === sumOf(entries, ({ bytes }) => bytes), "the size of the outbox is their sum");
  return entries.length;
}

function checkMoveTasks({ moves }: GroupMachine, { number }: SharePartition): void {
  const earlier = moves.of(number).slice(1);
  assert(earlier.every(({ status }) => status !== "running"), "only the newest move task runs");
}

function mayRun(owner: SharePartition, offset: number): boolean {
  return offset >= owner.table.next || isUnfinished(owner, offset);
}

function haveDistinctNames(items: readonly { readonly name: string }[]): boolean {
  return new Set(items.map(({ name }) => name)).size === items.length;
}

function sumOf<Item>(items: readonly Item[], valueOf: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + valueOf(item), 0);
}
