/**
 * MACHINE. This module is the state machine of a coordinator partition. For the groups, consumers
 * and transactional ids that hash to this partition, it stores work groups, members of consumer
 * groups, committed offsets of groups and HTTP consumers, and transactions. It stores offsets and the results of
 * jobs, never messages, and reads no clock. `commands.ts` describes each command.
 */

import { concatBytes } from "../base/encoding/bytes.ts";
import * as t from "../base/encoding/codec.ts";
import { TrilogError } from "../base/errors.ts";
import { levelOf, STORED_STARTS_LEVEL, VALUELESS_RESULTS_LEVEL } from "../base/levels.ts";
import {
  ADDED_PARTITIONS_LEVEL,
  ADMITTED_BACKLOG_LEVEL,
  COORDINATOR_LEVEL,
  DEBOUNCE_LEVEL,
  DEFERRED_HISTORY_LEVEL,
  FORMER_LEASE_LEVEL,
  JOB_ERRORS_LEVEL,
  JOB_HISTORY_LEVEL,
  JOB_RESULTS_LEVEL,
  JOB_STEPS_LEVEL,
  LATE_COPIES_LEVEL,
  LOST_DELIVERIES_LEVEL,
  OFFSET_ORDER_LEVEL,
  PASSED_RATES_LEVEL,
  RESCANNED_CHILDREN_LEVEL,
  RESUMABLE_RESTORES_LEVEL,
  SCHEDULES_LEVEL,
  SQS_LEVEL,
  TRANSACTION_OWNERS_LEVEL,
} from "../base/stored_levels.ts";
import type { RetentionTime } from "./jobs/retention_time.ts";
import { mixOf } from "../base/encoding/mix.ts";
import { pack, type Packable, unpack } from "../base/encoding/msgpack.ts";
import type { ApplyContext, StateMachine } from "../consensus/multiraft/state_machine.ts";
import type { Change } from "./jobs/table/changes.ts";
import { FailureLog } from "./jobs/failures/failure_log.ts";
import { recordFailures, restoreFailures } from "./jobs/failures/failure_records.ts";
import { type StoredOrphans, storedOrphans } from "./jobs/failures/stored_orphans.ts";
import { ServedRequests } from "./jobs/requests/served_requests.ts";
import { DetailsBuffer, type DetailsPool } from "./jobs/history/details_buffer.ts";
import { needsMessage } from "./jobs/history/history_entries.ts";
import { workSettings } from "../protocol/jobs/work.ts";
import { catchRefusal } from "../partition/commands.ts";
import { type CommandOf, type CoordinatorCommand, decodeCommand } from "./commands.ts";
import { holdOffsetsResponse, PendingOffsets } from "./transactions/pending_offsets.ts";
import { MembershipState } from "./consumer_groups/membership_state.ts";
import { OffsetStore, topicPrefixOf } from "./consumer_groups/offset_store.ts";
import {
  type ScheduleCommand,
  scheduleResponse,
  ScheduleTable,
} from "./schedules/schedule_table.ts";
import { MoveTable } from "./sqs_queues/move_table.ts";
import { RecentReceives } from "./sqs_queues/recent_receives.ts";
import { identityResponse, TransactionTable } from "./transactions/machine.ts";
import type { PartitionReaders } from "./jobs/table/partition_readers.ts";
import { longestLeaseMs, type SharePartition, type WorkGroup } from "./jobs/table/work_group.ts";
import { WorkTable } from "./jobs/table/work_table.ts";
import type { StoredResult } from "./jobs/results/group_results.ts";
import { restoreResults } from "./jobs/results/result_backups.ts";
import { keepsValues, resultLifetimeMs } from "./jobs/results/result_lifetime.ts";
import { ResultTable } from "./jobs/results/result_table.ts";
import { CoordinatorOutbox } from "./workflows/outbox/outbox.ts";
import { removeRecords } from "./workflows/endings.ts";
import { RecordTable } from "./workflows/record_table.ts";
import { restoreSteps } from "./workflows/restored_steps.ts";
import { WorkEntry } from "./jobs/work_entry.ts";
import {
  readSnapshot,
  requireKnownSnapshot,
  SNAPSHOT_VERSION,
  snapshotParts,
} from "./snapshot_format.ts";
import { KeyStartTable, storedKeyStarts } from "./jobs/limits/key_start_table.ts";
import { StartTable, storedStarts } from "./jobs/limits/start_table.ts";
import type { PassedRates } from "./jobs/limits/passed_rates.ts";
import { formerQuietEndOf } from "./jobs/quiet_times.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../base/server_limits.ts";
import { OutcomeTable, storedOutcomes } from "./outcomes/outcome_table.ts";
import { type ProducerIdentity } from "../protocol/transactional_ids.ts";

/** A work group remembers this many names of deleted topics, and forgets the oldest first. */
const MAX_DELETED_TOPICS = 1_000;

export class GroupMachine implements StateMachine {
  private groups = new Map<string, WorkGroup>();
  private sharePartitions = new Map<number, SharePartition>();
  nextSharePartitionNumber = 1;
  storedOffsets = new OffsetStore();
  members = new MembershipState();
  transactions: TransactionTable;
  pendingOffsets = new PendingOffsets();
  schedules: ScheduleTable;
  failures: FailureLog;
  /** The numbers of the share partitions, by the prefix that the Raft group ids of their topic have. */
  private readonly sharePartitionsByTopic = new Map<string, Set<number>>();
  results = new ResultTable();
  records = new RecordTable();
  outbox: CoordinatorOutbox;
  moves = new MoveTable();
  orphans: StoredOrphans = [];
  outcomes = new OutcomeTable();
  starts = new StartTable();
  keyStarts = new KeyStartTable((name) => this.group(name));
  readonly servedRequests = new ServedRequests((number) => this.sharePartitions.get(number));
  readonly recentReceives = new RecentReceives();
  readonly details: DetailsBuffer;
  /**
   * Counts the applied commands and restored snapshots. It is not part of the replicated state. The
   * leader's periodic checks skip what cannot have changed while it stays the same.
   */
  revision = 0;
  /** The counters of the last leader, until a round outdates them. Snapshots leave them out. */
  passedRates: PassedRates | null = null;
  /** Called whenever the members of a group have changed. */
  onMembersChanged: () => void = () => {};
  onResult: (result: StoredResult, isStored: boolean) => void = () => {};
  onDerivedChange: (sharePartition: number, change: Change) => void = () => {};

  /** The coordinators of this partition read their limits from here too. */
  constructor(readonly limits: ServerLimits = DEFAULT_LIMITS, detailsPool?: DetailsPool) {
    this.details = new DetailsBuffer(detailsPool);
    this.transactions = new TransactionTable(limits);
    this.schedules = new ScheduleTable(limits);
    this.failures = new FailureLog(limits);
    this.outbox = new CoordinatorOutbox(limits);
  }

  /** Returns how long a group keeps a result, with or without its value. */
  keepResultsMs(group: string): number {
    const settings = this.groups.get(group)?.settings;
    return settings === undefined ? 0 : resultLifetimeMs(settings);
  }

  keepsValues(group: string): boolean {
    const settings = this.groups.get(group)?.settings;
    return settings !== undefined && keepsValues(settings);
  }

  /** Returns whether a group needs the values of its jobs, for their results or for their parents. */
  wantsValues(group: string): boolean {
    return this.keepsValues(group) || (!this.records.isEmpty &&
      this.sharePartitionsOf(group).some(({ number }) => this.records.of(number)?.childCount));
  }

  group(name: string): WorkGroup | undefined {
    return this.groups.get(name);
  }

  /** Whether any work group exists, or the outbox has something from a deleted one. */
  get hasWork(): boolean {
    return this.groups.size > 0 || !this.outbox.isEmpty || this.outbox.withheld.topics.size > 0;
  }

  /** Returns the share partitions of a group, or an empty list if the group does not exist. */
  sharePartitionsOf(group: string): SharePartition[] {
    return [...this.groups.get(group)?.sharePartitions.values() ?? []];
  }

  /** Returns the share partitions of all groups, in an order that may differ between replicas. */
  allSharePartitions(): IteratorObject<SharePartition> {
    return this.sharePartitions.values();
  }

  sharePartition(number: number): SharePartition | undefined {
    return this.sharePartitions.get(number);
  }

  hasSharePartition(number: number): boolean {
    return this.sharePartitions.has(number);
  }

  /** Returns all work groups, sorted by name. */
  list(): WorkGroup[] {
    return [...this.groups.keys()].sort().map((name) => this.groups.get(name)!);
  }

  /** It is cheaper than {@link list}, but its order may differ between replicas. */
  allGroups(): IteratorObject<WorkGroup> {
    return this.groups.values();
  }

  /**
   * Returns the offset before which all readers of the topic have finished a partition's messages,
   * or null if there are no readers.
   */
  finishedOffset(raftGroupId: string): number | null {
    const { offsets, tables, uncopied = [] } = this.readersOf(raftGroupId);
    const firstOffsets = [...offsets, ...tables.map(({ first }) => first)];
    if (firstOffsets.length === 0) return null;
    return uncopied.reduce((lowest, offset) => Math.min(lowest, offset), Math.min(...firstOffsets));
  }

  /**
   * Returns the progress of the topic's readers in a partition. The readers are HTTP consumers and
   * groups. A group that has not started on this partition yet is at offset 0.
   */
  readersOf(raftGroupId: string): PartitionReaders {
    const { groups, consumers } = this.storedOffsets.readersOfTopic(raftGroupId);
    const work = this.groupsOfTopic(raftGroupId);
    const existing = this.storedOffsets.get(raftGroupId);
    const subscribedGroups = this.members.consumersOf(raftGroupId);
    const committed = (group: string) => existing?.groups.committed(group, 0) ?? 0;
    const tables = work.map(({ sharePartitions }) => sharePartitions.get(raftGroupId)?.table);
    const offsets = [
      ...[...new Set([...groups, ...subscribedGroups])].map(committed),
      ...consumers.map((consumer) => existing?.consumers.next(consumer) ?? 0),
      ...tables.includes(undefined) ? [0] : [],
    ];
    const uncopied = work.flatMap((group) => this.uncopiedOffsets(group, raftGroupId));
    return { offsets, tables: tables.filter((table) => table !== undefined), uncopied };
  }

  /** Returns the work groups that read any partition of a partition's topic, sorted by name. */
  groupsOfTopic(raftGroupId: string): WorkGroup[] {
    const ofTopic = this.sharePartitionsByTopic.get(topicPrefixOf(raftGroupId))?.values() ?? [];
    const names = new Set(Array.from(ofTopic, (number) => this.sharePartitions.get(number)!.group));
    return [...names].sort().map((name) => this.groups.get(name)!);
  }

  private uncopiedOffsets(group: WorkGroup, raftGroupId: string): number[] {
    const number = group.sharePartitions.get(raftGroupId)?.number;
    return (this.results.of(group.name)?.uncopied() ?? []).filter((result) =>
      result.sharePartition === number &&
      needsMessage({ result })
    ).map(({ offset }) => offset);
  }

  /**
   * Applies a command. Returns its response, or true if it has none. Returns false if the command
   * is invalid, or if the leader that proposed it had been deposed.
   */
  apply(bytes: Uint8Array, context: ApplyContext): Packable {
    this.revision += 1;
    try {
      // Releases up to 0.10.0 may write a coordinator partition's first commands at feature level 1,
      // although those commands were introduced at level 2.
      const { term, command } = decodeCommand(bytes, Math.max(levelOf(context), COORDINATOR_LEVEL));
      if (term !== context.term) return false;
      if (command.kind === "work") this.passedRates = null;
      const response = this.applyWithResponse(command, context);
      if (response !== null) return response;
      this.applyChange(command, context);
      return true;
    } catch (thrown) {
      if (thrown instanceof TrilogError) return false;
      throw thrown;
    }
  }

  /** This machine has no queries, because the leader reads the tables directly. */
  query(): Packable {
    return null;
  }

  /** Returns a snapshot. The encoding is canonical, so equal states produce equal bytes. */
  snapshot(): Uint8Array {
    return concatBytes([...this.freeze()]);
  }

  freeze(): Iterable<Uint8Array> {
    const groups = this.list().map(({ sharePartitions, ...group }) => ({
      ...group,
      sharePartitions: [...sharePartitions.values()].sort((left, right) =>
        left.number - right.number
      )
        .map(({ table, ...sharePartition }) => ({ ...sharePartition, table: table.store() })),
    }));
    const committedOffsets = this.storedOffsets.store();
    const members = this.members.store();
    const transactions = [this.transactions.store(), this.pendingOffsets.store()];
    const state = {
      nextSharePartitionNumber: this.nextSharePartitionNumber,
      groups,
      committedOffsets,
      members,
      transactions,
      schedules: this.schedules.store(),
      failures: this.failures.store(),
      moves: this.moves.store(),
      orphans: this.orphans.length > 0 ? this.orphans : null,
      outcomes: this.outcomes.store(),
      starts: this.starts.store(),
      keyStarts: this.keyStarts.store(),
    };
    return snapshotParts(pack([SNAPSHOT_VERSION, storedState.encode(state)]), this);
  }

  requireKnown(snapshot: Iterable<Uint8Array>): void {
    for (const start of snapshot) return requireKnownSnapshot(start);
  }

  restore(snapshot: Uint8Array): void {
    this.restoreParts([snapshot]);
  }

  restoreParts(parts: Iterable<Uint8Array>): void {
    const steps = this.preload(parts);
    let step = steps.next();
    while (!step.done) step = steps.next();
    step.value();
  }

  *preload(parts: Iterable<Uint8Array>): Generator<void, () => void, void> {
    const { state, ...tables } = yield* readSnapshot(parts, this.limits);
    return () => {
      this.restoreState(state);
      Object.assign(this, tables);
      this.passedRates = null;
      this.details.restart(
        this.results.withUnfinishedHistories().map(([name, one]) => [name, one.nextSequence]),
      );
      this.revision += 1;
    };
  }

  private restoreState(snapshot: Uint8Array): void {
    const [, packed] = unpack(snapshot) as readonly Packable[];
    const stored = storedState.decode(packed, "groups");
    const { nextSharePartitionNumber, groups, committedOffsets, members, transactions } = stored;
    const [packedTransactions, packedPendingOffsets] = (transactions ?? []) as readonly Packable[];
    this.transactions = packedTransactions === undefined
      ? new TransactionTable(this.limits)
      : TransactionTable.restore(packedTransactions, this.limits);
    this.pendingOffsets = packedPendingOffsets === undefined
      ? new PendingOffsets()
      : PendingOffsets.restore(packedPendingOffsets);
    this.storedOffsets = OffsetStore.restore(committedOffsets);
    this.members = MembershipState.restore(members);
    this.schedules = ScheduleTable.restore(stored.schedules, this.limits);
    this.failures = FailureLog.restore(stored.failures, this.limits);
    this.moves = MoveTable.restore(stored.moves);
    this.orphans = stored.orphans ?? [];
    this.outcomes = new OutcomeTable(stored.outcomes);
    this.starts = new StartTable(stored.starts);
    this.keyStarts = new KeyStartTable((name) => this.group(name), stored.keyStarts);
    this.onMembersChanged();
    this.groups = new Map();
    this.sharePartitions = new Map();
    this.sharePartitionsByTopic.clear();
    this.nextSharePartitionNumber = nextSharePartitionNumber;
    for (const { sharePartitions, ...group } of groups) {
      this.groups.set(group.name, { ...group, sharePartitions: new Map() });
      for (const { table, ...sharePartition } of sharePartitions) {
        this.addSharePartition({
          ...sharePartition,
          group: group.name,
          table: WorkTable.restore(table),
        });
      }
    }
  }

  /**
   * Returns a checksum of the values that every job change affects. It does not depend on the order
   * of the share partitions.
   */
  checksum(): number {
    const { storedOffsets, members, transactions, pendingOffsets } = this;
    let sum = mixOf(
      this.groups.size,
      this.nextSharePartitionNumber,
      storedOffsets.checksum(),
      members.checksum(),
    );
    sum = (sum + transactions.checksum() + pendingOffsets.checksum() + this.failures.checksum()) >>>
      0;
    for (const { number, table } of this.sharePartitions.values()) {
      sum = (sum + mixOf(number, ...table.checkedValues())) >>> 0;
    }
    sum = (sum + this.records.checksum() + this.outbox.checksum() + this.orphans.length) >>> 0;
    sum = (sum + this.outcomes.size) >>> 0;
    return this.schedules.mixInto((sum + this.moves.checksum() + this.results.checksum()) >>> 0);
  }

  /**
   * Applies a command that has a response, and returns that response, which is never null. For any
   * other command, it does nothing and returns null.
   */
  private applyWithResponse(command: CoordinatorCommand, context: ApplyContext): Packable {
    const { transactions, storedOffsets, members } = this;
    const { timeMs } = context;
    switch (command.kind) {
      case "move":
        return command.changes.map((change) =>
          storedOffsets.change(change, members, levelOf(context), recordedIndex(context))
        );
      case "members": {
        const { nextGeneration } = members;
        const response = members.run(command.command, context);
        if (members.nextGeneration !== nextGeneration) this.onMembersChanged();
        return response;
      }
      case "begin_producer":
        return identityOrRefusal(context, () => transactions.begin(command, timeMs));
      case "join_transaction":
        return identityOrRefusal(context, () => transactions.join(command, timeMs));
      case "end_transaction":
        return identityOrRefusal(context, () => transactions.end(command, context));
      case "transfer_transactional_id":
        // The levels that lack this command ignore it.
        if (levelOf(context) < TRANSACTION_OWNERS_LEVEL) return false;
        transactions.transfer(command);
        return true;
      case "set_schedule":
      case "pause_schedule":
      case "delete_schedule":
      case "advance_schedule":
      case "record_clock":
        if (levelOf(context) < SCHEDULES_LEVEL) return false;
        return this.changeSchedules(command, context);
      case "restore_failures":
        if (levelOf(context) < JOB_ERRORS_LEVEL) return false;
        restoreFailures(
          this.failures,
          this.sharePartitions.get(command.sharePartition),
          command.page,
        );
        return true;
      case "restore_results":
      case "expire_results":
        if (levelOf(context) < JOB_RESULTS_LEVEL) return false;
        if (command.kind === "restore_results") this.restoreResults(command, timeMs);
        else this.expireResults({ ...command, logMs: timeMs }, levelOf(context));
        return true;
      case "advance_history":
      case "skip_history":
        if (levelOf(context) < JOB_HISTORY_LEVEL) return false;
        this.moveCursor(command);
        return true;
      case "restore_steps":
        if (levelOf(context) < JOB_STEPS_LEVEL) return false;
        restoreSteps(this, command.topic, command.page, levelOf(context));
        return true;
      case "store_outcome":
        return levelOf(context) >= LATE_COPIES_LEVEL &&
          Number(this.outcomes.add({ ...command, timeMs }));
      case "pass_rates":
        return this.keepRates(command, context);
      case "set_move_task":
        return this.setMoveTask(command, context);
      case "hold_offsets":
        return catchRefusal(context, () => this.holdOffsets(command, context));
      default:
        return null;
    }
  }

  private setMoveTask(command: CommandOf<"set_move_task">, context: ApplyContext): boolean {
    if (levelOf(context) < SQS_LEVEL) return false;
    if (this.sharePartitions.has(command.sharePartition)) {
      this.moves.set(command.sharePartition, command.task);
    }
    return true;
  }

  private keepRates({ groups }: CommandOf<"pass_rates">, context: ApplyContext): boolean {
    if (levelOf(context) < PASSED_RATES_LEVEL) return false;
    this.passedRates = { timeMs: context.timeMs, groups };
    return true;
  }

  private changeSchedules(command: ScheduleCommand, context: ApplyContext): Packable {
    const change = () => scheduleResponse.encode(this.schedules.apply(command, context));
    return catchRefusal(context, change);
  }

  /**
   * Stores pending offsets. Each offset comes with a claim, in which the committing group member
   * states that it owns the partition. Returns the response to each claim.
   */
  private holdOffsets(command: CommandOf<"hold_offsets">, context: ApplyContext) {
    const { known: lastDecision, group, offsets, ticket, memberId, ...producer } = command;
    const index = recordedIndex(context);
    this.pendingOffsets.requireOpen(producer, lastDecision);
    if (ticket !== null) this.pendingOffsets.requireTicket(producer, ticket);
    if (memberId !== null) this.members.requireClassicMember(group, memberId);
    return holdOffsetsResponse.encode(offsets.map(({ raftGroupId, claim, ...fields }) => {
      const change = { raftGroupId, command: claim, offsets: null };
      const response = this.storedOffsets.change(change, this.members, levelOf(context), index);
      const isClaimed = Array.isArray(response) && response[0] === 0;
      if (isClaimed) {
        this.pendingOffsets.addOffset(producer, { raftGroupId, group, ...fields, index });
      }
      return response;
    }));
  }

  /** Applies a command that has no response. */
  private applyChange(command: CoordinatorCommand, context: ApplyContext): void {
    const { timeMs } = context;
    switch (command.kind) {
      case "set_group":
        return this.setGroup(command, context);
      case "lower_longest_lease":
        return this.lowerLongestLease(command, context);
      case "begin":
        return this.begin(command, levelOf(context));
      case "restore_lane":
        return this.restoreSharePartition(command);
      case "restore_jobs":
        this.results.of(command.group)?.recordGap({ endedAtMs: timeMs, count: 0 }, "restored");
        return this.restoreJobs(command, levelOf(context));
      case "reset":
        return this.resetGroup(command, levelOf(context));
      case "work":
        return this.applyWork(command, context);
      case "spread_letters":
        return this.sharePartitions.get(command.sharePartition)?.table.setDeadLetterPartitions(
          command.partitions,
        );
      case "delete_group":
        this.results.setKept(command.group, false);
        this.details.forget(command.group);
        for (const sharePartition of this.sharePartitionsOf(command.group)) {
          this.removeSharePartition(sharePartition);
        }
        this.groups.delete(command.group);
        this.starts.forget(command.group);
        this.keyStarts.forget(command.group);
        this.outbox.dropped.delete(command.group);
        return;
      case "forget": {
        const deletedIds = new Set(command.raftGroupIds);
        for (const sharePartition of [...this.sharePartitions.values()]) {
          if (!deletedIds.has(sharePartition.raftGroupId)) continue;
          this.removeSharePartition(sharePartition);
          if (levelOf(context) >= ADDED_PARTITIONS_LEVEL) this.rememberDeletedTopic(sharePartition);
        }
        this.schedules.forget(deletedIds);
        return this.storedOffsets.forget(command.raftGroupIds);
      }
      case "adopt":
        return this.storedOffsets.importOffsets(command);
      case "topics":
        return this.members.updateTopics(command, levelOf(context));
      case "adopt_groups":
        this.members.importGroups(command);
        return this.onMembersChanged();
      case "leap":
        this.members.skipGenerations(command);
        return this.transactions.bumpAfterRecovery();
      case "closed_transactions":
        return this.transactions.close(command, timeMs);
      case "close_transactions":
        return this.closeTransactions(command, context);
    }
  }

  private applyWork(command: CommandOf<"work">, context: ApplyContext): void {
    const { failures, receives, bounds, served, orphans } = command;
    if (failures !== null) {
      recordFailures(this.failures, this.sharePartitions, failures, context.timeMs);
    }
    new WorkEntry(this, command, context).apply();
    this.evictResults(context.timeMs, bounds?.resultsBytes);
    if (bounds !== null) this.failures.trim(bounds.failuresBytes);
    if (receives !== null) this.recentReceives.record(receives, this.sharePartitions);
    if (served !== null) this.servedRequests.record(served, context.index);
    if (orphans !== null) this.orphans = orphans;
  }

  private restoreResults({ group, page }: CommandOf<"restore_results">, timeMs: number): void {
    const results = this.results.of(group);
    if (results === undefined) return;
    const tableOf = (number: number) => {
      const sharePartition = this.sharePartitions.get(number);
      return sharePartition?.group === group ? sharePartition.table : undefined;
    };
    restoreResults(results, tableOf, page, timeMs);
    // The restored topic has the entries of these results, and their messages may be gone.
    results.skipTo(results.nextSequence, "restored");
    this.evictResults(timeMs);
  }

  private expireResults(time: RetentionTime, level: number): void {
    this.results.expire(time, (one) => this.keepResultsMs(one), level >= DEFERRED_HISTORY_LEVEL);
  }

  private moveCursor(command: CommandOf<"advance_history"> | CommandOf<"skip_history">): void {
    const results = this.results.of(command.group);
    if (!results?.cursor) return;
    if (command.kind === "skip_history") results.skipTo(command.next, command.reason);
    else results.advanceCursor(command.next, command.gap);
    this.details.release(command.group, results.cursor.next);
  }

  private evictResults(timeMs: number, boundBytes = Infinity): void {
    const maxBytes = Math.min(boundBytes, this.limits.resultsBytes);
    this.results.evict(timeMs, (group) => this.keepResultsMs(group), maxBytes);
  }

  private resetGroup(command: CommandOf<"reset">, level: number): void {
    for (const { offset, ...topicPartition } of command.partitionRefs) {
      const existing = this.groups.get(command.group)?.sharePartitions.get(
        topicPartition.raftGroupId,
      );
      const rescannedFrom = level >= RESCANNED_CHILDREN_LEVEL ? offset ?? 0 : Infinity;
      if (existing !== undefined) this.removeSharePartition(existing, rescannedFrom);
      if (offset === null) continue;
      this.createSharePartition({
        ...topicPartition,
        group: command.group,
        table: WorkTable.beginAt(offset, level),
      });
    }
  }

  private restoreSharePartition(command: CommandOf<"restore_lane">): void {
    const { group, raftGroupId, sharePartition } = command;
    if (this.groups.get(group)?.sharePartitions.has(raftGroupId) !== false) return;
    const { topic, partition } = sharePartition;
    this.createSharePartition({
      topic,
      partition,
      raftGroupId,
      group,
      table: WorkTable.of(sharePartition),
    });
  }

  private closeTransactions({ ended }: CommandOf<"close_transactions">, context: ApplyContext) {
    const committed = this.pendingOffsets.close(ended, context.timeMs, recordedIndex(context));
    for (const { raftGroupId, group, ...fields } of committed) {
      this.storedOffsets.get(raftGroupId)?.groups.applyTransactionOffset(group, fields);
    }
  }

  /** Returns whether any job of a group has a record. */
  hasRecords(group: string): boolean {
    return this.sharePartitionsOf(group).some(({ number }) =>
      this.records.of(number) !== undefined
    );
  }

  private setGroup({ group: name, settings }: CommandOf<"set_group">, context: ApplyContext): void {
    const before = this.groups.get(name);
    // A job has got a record since the leader checked that steps may be switched off.
    if (!settings.steps && this.hasRecords(name)) return;
    const { createdAtMs = context.timeMs, sharePartitions = new Map(), deletedTopics = null } =
      before ?? {};
    const tracksFormerLease = before !== undefined && levelOf(context) >= FORMER_LEASE_LEVEL;
    const longestMs = tracksFormerLease ? longestLeaseMs(before) : 0;
    const formerLeaseMs = longestMs > settings.leaseMs ? longestMs : 0;
    this.groups.set(name, {
      name,
      createdAtMs,
      settings,
      formerLeaseMs,
      formerQuietEndMs: before ? formerQuietEndOf(before, settings, context.timeMs) : 0,
      deletedTopics,
      sharePartitions,
    });
    const beginsDebouncing = Boolean(settings.debounce) && !before?.settings.debounce;
    if (beginsDebouncing && levelOf(context) >= ADMITTED_BACKLOG_LEVEL) {
      for (const { table } of sharePartitions.values()) table.extendBacklog(table.next);
    }
    const results = this.results.of(name);
    const keepsOutcomes = settings.steps && levelOf(context) >= VALUELESS_RESULTS_LEVEL;
    this.results.setKept(name, keepsValues(settings) || keepsOutcomes);
    if (before && keepsValues(before.settings) && !keepsValues(settings)) {
      this.results.of(name)?.removeValues();
    }
    if (settings.history?.topic !== before?.settings.history?.topic) {
      const hasEndings = results === undefined
        ? this.sharePartitionsOf(name).some(({ table }) => table.next > 0)
        : results.nextSequence > 1;
      this.results.changeHistory(name, Boolean(settings.history), hasEndings, context.timeMs);
    }
    if (!settings.history) this.details.forget(name);
  }

  private lowerLongestLease(
    { group: name, leaseMs }: CommandOf<"lower_longest_lease">,
    context: ApplyContext,
  ): void {
    if (levelOf(context) < FORMER_LEASE_LEVEL) {
      throw new TrilogError("malformed", "Cannot decode command of groups: its kind is unknown");
    }
    const group = this.groups.get(name);
    if (group === undefined || leaseMs >= group.formerLeaseMs) return;
    const formerLeaseMs = leaseMs > group.settings.leaseMs ? leaseMs : 0;
    this.groups.set(name, { ...group, formerLeaseMs });
  }

  private rememberDeletedTopic({ group: name, topic }: SharePartition): void {
    const group = this.groups.get(name)!;
    const existing = group.deletedTopics ?? [];
    // The group may already consume a new topic of that name.
    if (
      existing.includes(topic) ||
      group.sharePartitions.values().some((sharePartition) => sharePartition.topic === topic)
    ) return;
    this.groups.set(name, {
      ...group,
      deletedTopics: [...existing, topic].slice(-MAX_DELETED_TOPICS),
    });
  }

  private restoreJobs(
    { group, raftGroupId, page }: CommandOf<"restore_jobs">,
    level: number,
  ): void {
    if (level < RESUMABLE_RESTORES_LEVEL) {
      throw new TrilogError("malformed", "Cannot decode command of groups: its kind is unknown");
    }
    const { topic, partition } = page;
    const existing = this.groups.get(group)?.sharePartitions.get(raftGroupId);
    if (existing !== undefined && (existing.table.next !== page.first || page.jobs.length === 0)) {
      return;
    }
    existing?.table.extend(page.jobs);
    // The share partition gets a new number, so that the leader discards what it has cached about
    // the previous, shorter table of jobs.
    if (existing !== undefined) this.removeSharePartition(existing);
    this.createSharePartition({
      topic,
      partition,
      raftGroupId,
      group,
      table: existing?.table ?? WorkTable.of(page),
    });
  }

  private begin({ group, partitions }: CommandOf<"begin">, level: number): void {
    for (const { offset, backlogEnd, ...topicPartition } of partitions) {
      this.createSharePartition({
        ...topicPartition,
        group,
        table: WorkTable.beginAt(offset, level),
      });
      const begun = this.groups.get(group)?.sharePartitions.get(topicPartition.raftGroupId);
      begun?.table.extendBacklog(backlogEnd);
    }
  }

  /** Creates a share partition, unless the group does not exist or already has it. */
  private createSharePartition(sharePartition: Omit<SharePartition, "number">): void {
    if (
      this.groups.get(sharePartition.group)?.sharePartitions.has(sharePartition.raftGroupId) !==
        false
    ) return;
    this.addSharePartition({ ...sharePartition, number: this.nextSharePartitionNumber });
    this.nextSharePartitionNumber += 1;
    const group = this.groups.get(sharePartition.group)!;
    if (!group.deletedTopics?.includes(sharePartition.topic)) return;
    const others = group.deletedTopics.filter((topic) => topic !== sharePartition.topic);
    this.groups.set(group.name, { ...group, deletedTopics: others.length > 0 ? others : null });
  }

  private addSharePartition(sharePartition: SharePartition): void {
    sharePartition.table.maxSpans = this.limits.tableSpans;
    this.sharePartitions.set(sharePartition.number, sharePartition);
    this.sharePartitionsByTopic
      .getOrInsertComputed(topicPrefixOf(sharePartition.raftGroupId), () => new Set()).add(
        sharePartition.number,
      );
    (this.groups.get(sharePartition.group)!.sharePartitions as Map<string, SharePartition>).set(
      sharePartition.raftGroupId,
      sharePartition,
    );
  }

  private removeSharePartition(sharePartition: SharePartition, rescannedFrom = Infinity): void {
    const { number, group, raftGroupId } = sharePartition;
    removeRecords(this, sharePartition, rescannedFrom);
    this.failures.forget({ group, number });
    this.results.of(group)?.forget(number);
    this.moves.forget(number);
    this.sharePartitions.delete(number);
    const ofTopic = this.sharePartitionsByTopic.get(topicPrefixOf(raftGroupId))!;
    ofTopic.delete(number);
    if (ofTopic.size === 0) this.sharePartitionsByTopic.delete(topicPrefixOf(raftGroupId));
    (this.groups.get(group)!.sharePartitions as Map<string, SharePartition>).delete(raftGroupId);
  }
}

/**
 * Returns the log index that is stored with offsets and tickets. It is 0 below feature level 3,
 * because the lower levels store no index.
 */
function recordedIndex(context: ApplyContext): number {
  return levelOf(context) >= OFFSET_ORDER_LEVEL ? context.index : 0;
}

const state = t.record({
  nextSharePartitionNumber: t.whole,
  groups: t.list(t.record({
    name: t.name,
    createdAtMs: t.whole,
    settings: workSettings,
    sharePartitions: t.list(t.record({
      number: t.whole,
      topic: t.name,
      partition: t.whole,
      raftGroupId: t.token,
      table: t.packed,
    })),
    formerLeaseMs: t.since(FORMER_LEASE_LEVEL, t.whole, 0),
    deletedTopics: t.since(ADDED_PARTITIONS_LEVEL, t.nullable(t.list(t.name)), null),
    formerQuietEndMs: t.since(DEBOUNCE_LEVEL, t.whole, 0),
  })),
  committedOffsets: t.packed,
  members: t.packed,
  /** This field is null in snapshots that were written before transactions existed. */
  transactions: t.packed,
  schedules: t.since(SCHEDULES_LEVEL, t.packed, null),
  failures: t.since(JOB_ERRORS_LEVEL, t.packed, null),
  moves: t.since(SQS_LEVEL, t.packed, null),
  orphans: t.since(LOST_DELIVERIES_LEVEL, t.nullable(storedOrphans), null),
  outcomes: t.since(LATE_COPIES_LEVEL, storedOutcomes, null),
  starts: t.since(STORED_STARTS_LEVEL, storedStarts, null),
  keyStarts: t.since(STORED_STARTS_LEVEL, storedKeyStarts, null),
});
const storedState = t.extended(state, { fields: 4, added: [null] });

function identityOrRefusal(context: ApplyContext, change: () => ProducerIdentity): Packable {
  return catchRefusal(context, () => identityResponse.encode(change()));
}
