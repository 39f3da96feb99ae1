/** This module starts and stops the coordinators of a coordinator partition for each term as its leader. */

import { type Clock, withWallTime } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { compactionOf } from "../../protocol/topics/compaction.ts";
import { backdatedCommands } from "../../consensus/multiraft/time/backdated_entries.ts";
import type { IdleMode } from "../../consensus/multiraft/idle/idle_mode.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { Access } from "../../protocol/access/access.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import type { Client } from "../../client/client.ts";
import type { TopicDirectory } from "../../client/connection/topic_directory.ts";
import { WorkGroupCoordinator, type WorkGroupCoordinatorOptions } from "../jobs/coordinator.ts";
import { MembershipService } from "../consumer_groups/membership_service.ts";
import { OffsetManager } from "../consumer_groups/offset_manager.ts";
import { Scheduler } from "../schedules/scheduler.ts";
import { TransactionCoordinator } from "../transactions/coordinator.ts";
import { ScanBudget } from "../jobs/dispatch/scan_budget.ts";
import {
  closeTransactionsMethod,
  exportOffsetsMethod,
  fenceEarmarksMethod,
  type Method,
  type PartitionRef,
  reignOf,
} from "../../protocol/mod.ts";
import type { Handlers } from "../../protocol/calls.ts";
import { verifyPartition } from "../transactions/transaction_status.ts";
import { historyTransport } from "../jobs/history/history_transport.ts";
import { outboxTransport } from "../workflows/outbox/outbox_transport.ts";
import { type LocalFetch, QueueMessages } from "../jobs/service/queue_messages.ts";
import type { CoordinatorPartition } from "../coordinator_partition.ts";
import { roomForResults } from "../workflows/service/step_space.ts";
import type { ServerLimits } from "../../base/server_limits.ts";
import type { Marks } from "../../base/marks.ts";
import { TableLimits } from "./table_limits.ts";
import type { MessageSource } from "../jobs/message_source.ts";
import { valueTransport } from "../workflows/values/value_transport.ts";

export interface CoordinatorServiceOptions {
  readonly clock: Clock;
  readonly idleMode: IdleMode;
  readonly logger: Logger;
  readonly marks?: Marks | undefined;
  readonly access: Access;
  readonly client: Client;
  readonly fetchLocally?: LocalFetch;
  readonly topics: TopicDirectory;
  readonly rpc: Handlers<Call>;
  readonly limits: ServerLimits;
  /** The memory for the large pages of all scans. It is unlimited by default. */
  readonly scannedPagesBytes?: number;
  readonly afterRound?: WorkGroupCoordinatorOptions["afterRound"];
  readonly observeRounds?: WorkGroupCoordinatorOptions["observeRounds"];
  /** Lets a simulation stand between each new coordinator and the source of its messages. */
  readonly wrapMessages?: ((source: MessageSource, clock: Clock) => MessageSource) | undefined;
  readonly afterBackupDelay?: ((delayMs: number) => void) | undefined;
  /** Returns the coordinator partitions that have a replica on this broker. */
  readonly coordinatorPartitions: () => Iterable<CoordinatorPartition>;
  /** Like `coordinatorPartitions`, but it also knows them before the first assignments arrive. */
  readonly openCoordinatorPartitions: () => Iterable<CoordinatorPartition>;
  /**
   * Returns the coordinator partition that a request addresses. Throws `unknown_group` if this
   * broker has no replica of it.
   */
  readonly coordinatorPartition: (raftGroupId: string, epoch: number) => CoordinatorPartition;
}

const REQUEST_MS = 5_000;
const CLOSE_MS = 2_500;

/** The coordinators of one coordinator partition during one term as its leader. */
export interface Leadership {
  readonly term: number;
  readonly offsetManager: OffsetManager;
  readonly groupCoordinator: MembershipService;
  readonly transactions: TransactionCoordinator;
  readonly scheduler: Scheduler;
  /** The work group coordinator. It is null until there is a work group or a request about one. */
  work: WorkGroupCoordinator | null;
}

export class Leaderships {
  readonly all = new Map<CoordinatorPartition, Leadership>();
  /** The entries with rate counters that are being replicated. */
  readonly passing = new Map<CoordinatorPartition, Promise<unknown>>();
  private readonly scanBudget: ScanBudget;
  private readonly tableLimits: TableLimits;
  private isStopped = false;

  constructor(private readonly options: CoordinatorServiceOptions) {
    this.scanBudget = new ScanBudget(options.clock, options.scannedPagesBytes);
    this.tableLimits = new TableLimits(options.clock, options.openCoordinatorPartitions);
  }

  /**
   * Returns the coordinators of the current term, and starts them if necessary. Their state
   * includes every write that was acknowledged before this call.
   */
  async leadership(coordinatorPartition: CoordinatorPartition): Promise<Leadership> {
    coordinatorPartition.requireLeader("ask");
    const { replica } = coordinatorPartition;
    const existing = this.all.get(coordinatorPartition);
    if (existing?.term === replica.raft.term) return existing;
    await replica.readBarrier();
    coordinatorPartition.requireLeader("ask");
    // The barrier covers only earlier terms. In its own term, a second coordinator would miss the
    // entry that the first has proposed, and could deliver the same job again.
    if (this.isStopped) {
      throw new TrilogError("not_leader", "Cannot ask the coordinator: its broker is stopping");
    }
    const { term } = replica.raft;
    const current = this.all.get(coordinatorPartition);
    if (current?.term === term) return current;
    if (current !== undefined) this.stopCoordinators(coordinatorPartition);
    const leadership = this.startCoordinators(coordinatorPartition, term);
    this.all.set(coordinatorPartition, leadership);
    replica.beforeTransfer = () => this.passRates(coordinatorPartition);
    return leadership;
  }

  async coordinator(
    coordinatorPartition: CoordinatorPartition,
  ): Promise<WorkGroupCoordinator> {
    const leadership = await this.leadership(coordinatorPartition);
    return leadership.work ??= this.newWorkCoordinator(coordinatorPartition, leadership.term);
  }

  /** See {@link WorkGroupCoordinator.passRates}. */
  passRates(partition: CoordinatorPartition): void {
    const entry = this.all.get(partition)?.work?.passRates(partition.space.optionalRoomBytes());
    if (!entry) return;
    this.passing.set(partition, entry);
    void entry.then(() => this.passing.get(partition) === entry && this.passing.delete(partition));
  }

  /** Returns the context that all coordinators of one term share. */
  private contextOf(coordinatorPartition: CoordinatorPartition, term: number) {
    const { replica } = coordinatorPartition;
    return {
      clock: this.options.clock,
      logger: this.options.logger,
      marks: this.options.marks,
      afterBackupDelay: this.options.afterBackupDelay,
      machine: coordinatorPartition.machine,
      leaderLimits: undefined,
      coordinatorPartition: coordinatorPartition.partition,
      term,
      level: () => replica.level,
      isOver: () => !coordinatorPartition.leadsIn(term),
      logTimeMs: () => replica.logTimeMs(),
      time: replica.time,
      propose: (command: Uint8Array) => replica.propose(command),
    };
  }

  private startCoordinators(coordinatorPartition: CoordinatorPartition, term: number): Leadership {
    const { access, client } = this.options;
    const context = this.contextOf(coordinatorPartition, term);
    const callPartition = <Request extends PartitionRequest, Reply>(
      { topic, partition, raftGroupId }: PartitionRef,
      method: Method<Request, Reply>,
      request: Omit<Request, keyof PartitionRequest>,
      deadlineMs: number,
    ) =>
      client.partitionRequest(topic, partition, method, request, {
        deadlineMs,
        pin: { raftGroupId },
      });
    const groupCoordinator = new MembershipService({
      ...context,
      clock: withWallTime(context.clock, () => context.time.settledMs()),
      epoch: coordinatorPartition.epoch,
      leaderLimits: this.tableLimits.budgetOf(coordinatorPartition).limits,
      barrier: () => coordinatorPartition.replica.readBarrier(),
      managers: client.managers,
      requireConsume: (call, topic) => access.authorize(call.principal, "consume", topic),
      mayConsume: (call, topic) => access.allows(call.principal, "consume", topic),
    });
    const offsetManager = new OffsetManager({
      ...context,
      exportedOffsets: (topicPartition) =>
        callPartition(
          topicPartition,
          exportOffsetsMethod,
          { coordinatorPartition: coordinatorPartition.partition },
          REQUEST_MS,
        ),
    });
    const transactions = new TransactionCoordinator({
      ...context,
      random: client.random,
      ensureImported: (topicPartition) => offsetManager.ensureImported(topicPartition),
      close: (topicPartition, ended) =>
        callPartition(topicPartition, closeTransactionsMethod, { ended }, CLOSE_MS),
      outcomeOf: async (producer) =>
        (await verifyPartition(client, { ...producer, partitionRef: coordinatorPartition })).ended,
    });
    // The work group coordinator starts even if no worker connects, because it copies dead jobs to
    // the dead-letter topic and reports metrics.
    const work = coordinatorPartition.machine.hasWork
      ? this.newWorkCoordinator(coordinatorPartition, term)
      : null;
    const scheduler = new Scheduler({ ...context, client });
    return { term, offsetManager, groupCoordinator, transactions, scheduler, work };
  }

  private newWorkCoordinator(
    coordinatorPartition: CoordinatorPartition,
    term: number,
  ): WorkGroupCoordinator {
    const { replica } = coordinatorPartition;
    const { limits, refresh } = this.tableLimits.budgetOf(coordinatorPartition);
    const { client, fetchLocally, logger } = this.options;
    const source = new QueueMessages(client, limits, fetchLocally, logger);
    const messages = this.options.wrapMessages?.(source, this.options.clock) ?? source;
    const reign = reignOf(coordinatorPartition.epoch, term);
    const coordinator = new WorkGroupCoordinator({
      ...this.contextOf(coordinatorPartition, term),
      leaderLimits: limits,
      refreshLimits: refresh,
      reign,
      appliedIndex: () => replica.appliedIndex,
      fence: async ({ topic, partition, raftGroupId }) => {
        const options = { deadlineMs: REQUEST_MS, pin: { raftGroupId } };
        const fence = client.partitionRequest(
          topic,
          partition,
          fenceEarmarksMethod,
          { reign },
          options,
        );
        return (await fence).earmarks;
      },
      messages,
      historyTransport: historyTransport(client, messages, coordinatorPartition),
      transport: outboxTransport(this.options.client, coordinatorPartition),
      valueTransport: valueTransport(client, coordinatorPartition),
      valueHolds: coordinatorPartition.valueHolds,
      scanBudget: this.scanBudget,
      afterRound: this.options.afterRound,
      observeRounds: this.options.observeRounds,
      barrier: () => replica.mayReadLocally ? Promise.resolve() : replica.readBarrier(),
      valueRoomBytes: () => roomForResults(coordinatorPartition),
      isCompacted: async ({ topic, raftGroupId }) => {
        const { byName } = await this.options.topics.including(topic, raftGroupId);
        return compactionOf(byName.get(topic)?.options ?? []) !== null;
      },
      backdatedCommands: (step) => backdatedCommands(replica, step),
      propose: async (command, timeMs) => {
        const { id, response } = await replica.propose(command, timeMs);
        return { index: id.index, response };
      },
    });
    // The next leader's first entry sends the waiting requests on sooner than a periodic check.
    const stopListening = replica.onApplied(() => {
      if (coordinatorPartition.leadsIn(term)) return coordinator.updateTimer();
      stopListening();
      coordinator.stop();
    });
    return coordinator;
  }

  stop(): void {
    this.isStopped = true;
    for (const coordinatorPartition of this.all.keys()) this.stopCoordinators(coordinatorPartition);
  }

  stopCoordinators(coordinatorPartition: CoordinatorPartition): void {
    const { work, groupCoordinator, transactions } = this.all.get(coordinatorPartition)!;
    this.all.delete(coordinatorPartition);
    coordinatorPartition.replica.beforeTransfer = null;
    work?.stop();
    groupCoordinator.stop();
    transactions.stop();
  }
}
