/**
 * This module implements the broker, a process that hosts replicas of many partitions. The broker
 * opens the replicas on its disk, registers with the managers, and serves producers and consumers.
 * The managers send it "assignments", which list the replicas that it should host, and the broker
 * creates and removes replicas to match them.
 */

import { type Clock, type Timer, yieldToEventLoop } from "../../base/time/clock.ts";
import { ResponseThrottle } from "../../base/load/response_throttle.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { deferred } from "../../base/async/deferred.ts";
import { COORDINATOR_LEVEL, FIRST_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { labelledMetric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import { every } from "../../base/async/periodic.ts";
import type { PartitionRequest } from "../client/connection/access.ts";
import { Client } from "../client/client.ts";
import { TopicDirectory } from "../client/connection/topic_directory.ts";
import {
  advanceMethod,
  appendOutboxMethod,
  appendTickMethod,
  appendUniqueMethod,
  type Assignments,
  backupFetchMethod,
  backupIdsMethod,
  closeTransactionsMethod,
  committedOffsetMethod,
  compactedMethod,
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  cutPartitionMethod,
  exportOffsetsMethod,
  fetchMethod,
  fetchRangesMethod,
  fetchWithoutZstdMethod,
  findIdMethod,
  forgetIdsMethod,
  highWatermarkMethod,
  internalTopicError,
  isStorePartition,
  type KnownLeader,
  leadersMethod,
  listOffsetsMethod,
  logStartMethod,
  lostOffsetsMethod,
  type Method,
  metricsMethod,
  planSalvageMethod,
  produceMethod,
  renewPinMethod,
  type RequestOf,
  restoreBatchesMethod,
  restoreIdsMethod,
  restoreMethod,
  STORE_PARTITION,
  surveyMethod,
  traceMethod,
} from "../protocol/mod.ts";
import { serve } from "../protocol/calls.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { NodeInfo, ReplicaId } from "../../consensus/raft/types.ts";
import { type ProcessOptions, ServerProcess } from "../../consensus/multiraft/process.ts";
import { processMetricFamilies } from "../../consensus/multiraft/process_metrics.ts";
import { Access, CLUSTER, type Principal } from "../access/access.ts";
import { serveBrokerDelegated } from "../access/delegation.ts";
import { offerUsersToBrokerMethod, type Permission } from "../protocol/users.ts";
import { UserOffers } from "./links/user_offers.ts";
import { DeferredSyncs } from "../../consensus/storage/deferred_syncs.ts";
import { JournaledDisk } from "../../consensus/storage/journaled_disk.ts";
import { BrokerMetrics } from "./monitoring/broker_metrics.ts";
import { fetchForClient } from "./compat/contiguous_batches.ts";
import { CoordinatorLink } from "./links/coordinator_link.ts";
import { DiskSpace } from "./space/disk_space.ts";
import { logStartOf, LogStarts } from "./retention/log_starts.ts";
import { FetchService } from "./fetch/fetching.ts";
import { FinishedOffsets } from "./retention/finished_offsets.ts";
import { collectOffsetMetrics } from "./monitoring/offset_metrics.ts";
import { responsePathOf } from "./fetch/response_path.ts";
import { FinishedMessages } from "./retention/finished_messages.ts";
import { offsetMethods } from "../coordinator/service/offset_service.ts";
import { CoordinatorService } from "../coordinator/service/coordinator_service.ts";
import type { CoordinatorServiceOptions } from "../coordinator/service/leaderships.ts";
import { Hosting } from "./replicas/hosting.ts";
import { JobIds } from "./produce/job_ids.ts";
import { newValidationMutex } from "./produce/large_batches.ts";
import { LatestAssignments } from "./replicas/latest_assignments.ts";
import { type Heartbeat, ManagerLink } from "./links/manager_link.ts";
import { ManagerProbes } from "./links/manager_probes.ts";
import { LinkWitnesses } from "./compat/link_witnesses.ts";
import { OffsetCleaner } from "../coordinator/service/offset_cleaning.ts";
import { committedOffset, lastCompaction, listOffsets, lostOffsets } from "./fetch/offsets.ts";
import { verifyPartition } from "../coordinator/service/transaction_status.ts";
import { appendOutbox } from "./produce/outbox_appends.ts";
import { PartitionBackups } from "./recovery/partition_backups.ts";
import { type CommittedOffsetHandler, CommittedOffsets } from "./links/committed_offsets.ts";
import { advance, produce, restore } from "./produce/producing.ts";
import { releaseFor, releaseMethod } from "./recovery/rebuilding.ts";
import { raftGroupName } from "./replicas/replica_manifest.ts";
import { requireKnownState } from "./replicas/replica_start.ts";
import { Retention } from "./retention/retention.ts";
import { ServedPartition } from "./served_partition.ts";
import { ReplicaReports } from "./links/reports.ts";
import { Reconciler } from "./replicas/reconciler.ts";
import { planSalvage } from "./recovery/salvage.ts";
import { survey } from "./recovery/unclean_recovery.ts";
import { MaintenanceRounds } from "./retention/maintenance_rounds.ts";
import { withoutZstd } from "./fetch/zstd_fallback.ts";
import { UserCache } from "./links/user_cache.ts";
import { recordFetch } from "./monitoring/tracing.ts";
import { CoordinatorPartition } from "../coordinator/service/coordinator_partition.ts";
import { ServedReplica } from "../replica/served_replica.ts";
import { forwardedOffsets } from "./compat/offset_forwarding.ts";
import { offsetsForMigration, unmigratedOffsets } from "./compat/offset_migration.ts";
import { searchMethod } from "../protocol/topics/search.ts";
import { SearchTurns } from "../replica/search_turns.ts";
import { searchPartition } from "./search/partition_search.ts";
import { fetchRanges } from "./fetch/range_fetching.ts";
import { raiseLevel, requireLevel } from "./feature_level.ts";
import type { StoreHosting } from "./replicas/store_hosting.ts";
import type { ServerLimits } from "../../base/server_limits.ts";
import type { Marks } from "../../base/marks.ts";
import { BrokerMemory, type MemoryOptions } from "./memory/broker_memory.ts";
import { SenderEviction } from "./memory/sender_eviction.ts";

/** The class `ServedReplica` or one of its subclasses. */
type ReplicaClass<Served> = abstract new (...parameters: never[]) => Served;

export class Broker {
  readonly process: ServerProcess;
  readonly hosting: Hosting;
  /**
   * A client of the cluster, which this broker uses to reach partitions that other brokers lead.
   */
  readonly queue: Client;
  private readonly coordinators: CoordinatorService;
  private readonly coordinatorLink: CoordinatorLink;
  private readonly committedOffsets: CommittedOffsets;
  readonly assignments = new LatestAssignments();
  /**
   * The users' permissions. They are unknown until the users have been loaded from a manager or
   * from the disk.
   */
  readonly access: Access;
  private readonly users: UserCache | null;
  private readonly userOffers: UserOffers;
  /** The copy of the topics that the coordinators and the SQS API of this server share. */
  readonly topics: TopicDirectory;
  private readonly reconciler: Reconciler;
  private readonly reports: ReplicaReports;
  private readonly managerLink: ManagerLink;
  private readonly managerProbes: ManagerProbes;
  private readonly witnesses: LinkWitnesses;
  private readonly fetching: FetchService;
  readonly metrics: BrokerMetrics;
  private readonly retention: Retention;
  private readonly finishedMessages: FinishedMessages;
  private readonly offsetCleaner: OffsetCleaner;
  private readonly jobIds: JobIds;
  private readonly logStarts: LogStarts;
  private readonly space: DiskSpace;
  private readonly memory: BrokerMemory;
  private readonly senderEviction: SenderEviction;
  private readonly clock: Clock;
  private readonly journaledDisk: JournaledDisk;
  /** The cluster's feature level, as last reported by the managers. */
  level = FIRST_LEVEL;
  /**
   * Resolves when the first heartbeat response arrives, which contains the feature level. The field
   * is null afterwards.
   */
  private registration: PromiseWithResolvers<void> | null = deferred();
  private readonly metricsThrottle: ResponseThrottle;
  private readonly timers: Timer[] = [];
  private readonly rounds = new MaintenanceRounds();
  private stopping = false;

  private constructor(private readonly options: BrokerOptions) {
    const { clock, logger, random, newRequestId, managers: bootstrap } = options;
    this.clock = clock;
    this.metricsThrottle = new ResponseThrottle(clock);
    this.access = options.access ?? new Access(false);
    const space = this.space = this.newDiskSpace();
    this.memory = this.newMemory();
    const syncs = new DeferredSyncs(space.disk);
    const { journalBytes = limits.journalBytes } = options;
    const disk = this.journaledDisk = new JournaledDisk(syncs, journalBytes, clock);
    this.process = this.newProcess();
    const { directory, host, caller, peers, calendar, settledClock } = this.process;
    disk.begin(directory);
    this.hosting = new Hosting({
      ...options,
      clock: calendar,
      access: this.access,
      assignments: this.assignments,
      disk,
      syncs,
      host,
      identity: directory,
      space: { local: space, peers },
      memory: this.memory,
      validations: newValidationMutex(),
      clusterLevel: () => this.knownLevel(),
      coordinators: {
        prepare: () => this.coordinatorLink.prepare(),
        verifyPartition: (query) => verifyPartition(this.queue, query),
      },
    });
    const { hosting, access } = this;
    this.reconciler = this.newReconciler();
    const activity = () => {
      const checks = host.hasWoken ? null : this.reconciler.activity;
      return checks === null ? null : checks + host.commitNotices;
    };
    this.reports = new ReplicaReports(hosting, clock, activity);
    const runtime = { clock: calendar, random, ...newRequestId && { newRequestId } };
    const queue = this.queue = Client.unconnected({ bootstrap, caller, ...runtime });
    const { managers } = queue;
    this.topics = new TopicDirectory(clock, managers);
    this.coordinators = this.newCoordinators();
    this.coordinatorLink = new CoordinatorLink(queue, () => this.level);
    this.committedOffsets = new CommittedOffsets(this.coordinatorLink);
    this.users = options.access !== undefined
      ? null
      : new UserCache({ access, disk: options.disk, managers, clock, logger });
    this.userOffers = this.newUserOffers();
    this.managerLink = this.newManagerLink();
    this.fetching = new FetchService(clock, undefined, this.process.mux.clients.unreadBytesEach);
    this.metrics = new BrokerMetrics(calendar);
    this.retention = new Retention({ clock: settledClock, logger, random, marks: options.marks });
    const finishedOffsets = new FinishedOffsets(this.coordinatorLink);
    this.finishedMessages = new FinishedMessages(finishedOffsets, clock, logger);
    this.offsetCleaner = new OffsetCleaner(queue, this.coordinators.offsets, logger);
    this.jobIds = new JobIds(this.coordinatorLink, () => this.knownLevel(), this.metrics, logger);
    this.senderEviction = new SenderEviction(logger);
    this.logStarts = new LogStarts(caller, logger);
    this.witnesses = new LinkWitnesses(peers, caller, this.assignments);
    this.managerProbes = new ManagerProbes(caller, clock, logger, this.process.loopDelay);
    this.process.fitness!.otherLinks = this.managerProbes.links;
  }

  private newProcess(): ServerProcess {
    const { options, assignments } = this;
    return new ServerProcess({
      ...options,
      users: this.access,
      disk: this.journaledDisk,
      addressesOf: (id, node) => [this.dialAddress(id, node), node.address],
      supersededReason: (name) => assignments.supersededReason(name),
      onCorrupt: (group, error) => this.quarantine(group, error),
      onFatal: (error) => this.fatal(error),
      requireKnownState: (state) => requireKnownState(state, options.keyValueStore),
      targetLevel: (group) => this.targetLevel(group),
      diskReport: () => ({ ...this.space.report(), memory: this.memory.report() }),
      fitness: {
        nameOf: (id) => assignments.nodeOf(id).name,
        runningAmong: (missing) => this.witnesses.runningAmong(missing),
      },
    }, "broker");
  }

  private newCoordinators(): CoordinatorService {
    const { access, queue, options: { logger }, process: { rpc, calendar } } = this;
    return new CoordinatorService({
      clock: calendar,
      logger,
      access,
      queue,
      topics: this.topics,
      limits: this.hosting.limits,
      scannedPagesBytes: this.memory.budget.shareBytes("read_ahead") / 2,
      marks: this.options.marks,
      afterRound: this.options.afterRound,
      observeRounds: this.options.observeRounds,
      afterBackupDelay: this.options.afterBackupDelay,
      clusterLevel: () => this.knownLevel(),
      coordinatorPartitions: () => this.coordinatorPartitions(),
      openCoordinatorPartitions: () => this.openCoordinatorPartitions(),
      coordinatorPartition: (raftGroupId, epoch) =>
        this.requireReplica(raftGroupId, epoch, CoordinatorPartition),
      rpc,
    });
  }

  private newUserOffers(): UserOffers {
    const { access, clock, assignments, process: { caller, directory } } = this;
    const isOther = ({ replicaId }: { readonly replicaId: string }) =>
      replicaId !== directory.replicaId && !assignments.current.superseded.includes(replicaId);
    return new UserOffers({
      access,
      caller,
      clock,
      brokers: () => assignments.current.peers.filter(isOther).map(({ address }) => address),
      managers: () => this.managerProbes.managers.map(({ address }) => address),
    });
  }

  private newDiskSpace(): DiskSpace {
    const { disk, clock, logger, marks } = this.options;
    return new DiskSpace({
      disk,
      marks,
      clock,
      logger,
      replicas: () => this.process.host.replicas(),
      hasUnopened: () => this.hosting.hasUnopened,
      onChange: () => this.process.peers.pingAll(),
      onFailed: (error) => this.fatal(error),
    });
  }

  private newMemory(): BrokerMemory {
    return new BrokerMemory({
      ...this.options,
      replicas: () => this.hosting.served(),
      writeCount: () => this.space.writeCount,
      onChange: () => this.process.peers.pingAll(),
    });
  }

  /** Returns the coordinator partitions that have a replica on this broker. */
  private coordinatorPartitions(): CoordinatorPartition[] {
    return Array.from(
      { length: COORDINATOR_PARTITIONS },
      (_, partition) => this.servedReplica(COORDINATOR_TOPIC, partition),
    ).filter((servedReplica) => servedReplica instanceof CoordinatorPartition);
  }

  /** A restarted broker serves its replicas before a manager has sent it their assignments. */
  private openCoordinatorPartitions(): CoordinatorPartition[] {
    const assigned = this.coordinatorPartitions();
    if (assigned.length > 0) return assigned;
    return [...this.hosting.served()].filter((served) => served instanceof CoordinatorPartition);
  }

  /**
   * Returns the cluster's feature level according to the managers or the data directory, or null if
   * it is not known yet.
   */
  private knownLevel(): number | null {
    const level = Math.max(this.level, this.process.directory.level);
    return level === FIRST_LEVEL && this.registration !== null ? null : level;
  }

  private newReconciler(): Reconciler {
    const { options, hosting, assignments, clock } = this;
    return new Reconciler({
      self: this.process.directory.replicaId,
      node: () => ({ name: options.name, address: this.process.address }),
      hosting,
      assignments,
      caller: this.process.caller,
      clock,
      logger: options.logger,
      marks: options.marks,
      electionTimeoutMs: options.electionTimeoutMs,
      mayTransferTo: (id) => this.process.fitness!.mayTransferTo(id),
      onUrgentChange: () => this.managerLink.reportNow(),
      onFailed: (error) => this.fatal(error),
    });
  }

  private newManagerLink(): ManagerLink {
    const { options, clock } = this;
    const { directory } = this.process;
    return new ManagerLink({
      managers: this.queue.managers,
      clock,
      logger: options.logger,
      registration: () => ({
        id: options.name,
        replicaId: directory.replicaId,
        address: this.process.address,
        rack: options.rack,
        clusterId: directory.cluster,
        server: options.server ?? "",
        publicAddress: options.publicAddress ?? "",
      }),
      heartbeat: () => this.heartbeat(),
      onRegistered: ({ clusterId }) => directory.becomeMember(clusterId),
      onAssignments: (assignments) => this.applyAssignments(assignments),
      onManagers: (managers) => this.managerProbes.managers = managers,
      onLevel: (level) => {
        this.level = Math.max(this.level, level);
        this.registration?.resolve();
        this.registration = null;
      },
      onRefused: (error) => this.fatal(error),
    });
  }

  /**
   * Opens the data directory and every replica in it, binds the port and starts serving.
   * Registration with the managers continues in the background until it succeeds.
   */
  static start(options: BrokerOptions): Broker {
    const broker = new Broker(options);
    try {
      broker.users?.load();
      broker.hosting.openAll();
      broker.space.start();
      broker.serve();
    } catch (thrown) {
      broker.space.stop();
      void broker.process.stop();
      broker.journaledDisk.close();
      throw thrown;
    }
    return broker;
  }

  /**
   * A promise that resolves when this broker has registered and has received the feature level and
   * its assignments. The value is null once that has happened.
   */
  get registering(): Promise<void> | null {
    return this.registration?.promise ?? null;
  }

  /** The address at which other processes connect to this broker. */
  get address(): string {
    return this.process.address;
  }

  /**
   * Returns the topic of a Raft group that is assigned to this broker, or undefined if the group is
   * not assigned to it.
   */
  topicOf(raftGroupId: string): string | undefined {
    return this.assignments.replica(raftGroupId)?.topic;
  }

  /** Returns this broker's open replica of a topic partition, or undefined if it has none. */
  servedReplica(topic: string, partition: number): ServedReplica | undefined {
    const assigned = this.assignments.replicaOf(topic, partition);
    const served = this.hosting.get(assigned?.raftGroupId ?? "")?.partition ?? undefined;
    // A replica of an obsolete epoch stays open for a moment after the new assignment has arrived.
    return served?.epoch === assigned?.epoch ? served : undefined;
  }

  /** Returns whether a caller may read the log entries of a Raft group on this broker. */
  mayReadLog(principal: Principal, group: string): boolean {
    const manifest = this.hosting.byRaftGroup(group)?.manifest;
    // The store's log names the keys of all users.
    const topic = manifest && isStorePartition(manifest) ? CLUSTER : manifest?.topic;
    return topic !== undefined && this.access.mayReadLog(principal, topic);
  }

  /**
   * Transfers this broker's leaderships to other brokers, and then stops. No acknowledged write is
   * lost even if a transfer fails.
   */
  async stop(): Promise<void> {
    if (this.stopping) return;
    this.stopBackgroundTasks();
    // New replicas that cannot be synced are removed, and the next start creates them again.
    await this.hosting.startPending().catch(({ message: reason }: Error) => {
      this.options.logger.warn("cannot start new replicas before the shutdown", { reason });
    });
    await this.process.transferLeaderships(2_000);
    for (const partition of this.hosting.served()) partition.wakeAll();
    this.process.host.stop();
    this.journaledDisk.closeAndRemove();
    await this.process.stop();
    this.servedReplica(COORDINATOR_TOPIC, STORE_PARTITION)?.close();
    this.queue.close();
  }

  /** Registers the handlers that produce, fetch and trace messages. */
  private serveMessages(): void {
    const { unreadBytesEach } = this.process.mux.clients;
    this.handle(produceMethod, "produce", (partition, request, call) => {
      return this.metrics.recordProduce(request.batch, produce(partition, request, call));
    });
    this.handle(traceMethod, "consume", async ({ trace }, { offset, producerId }) => {
      return await trace.describe(offset, producerId);
    });
    this.handle(fetchMethod, "consume", async (partition, request, call) => {
      const path = responsePathOf(call, this.clock, unreadBytesEach);
      const response = await fetchForClient(call, this.fetching, partition, request, path);
      this.metrics.recordFetch(response.batches);
      recordFetch(partition.trace, request, response, call);
      return response;
    });
    this.handle(fetchWithoutZstdMethod, "consume", async (partition, request, call) => {
      const path = responsePathOf(call, this.clock, unreadBytesEach);
      const stored = await fetchForClient(call, this.fetching, partition, request, path);
      const maxBytes = Math.min(request.maxBytes, limits.batchBytes);
      const batches = await withoutZstd(
        stored.batches,
        maxBytes,
        () => yieldToEventLoop(this.clock),
      );
      this.metrics.recordFetch(batches);
      recordFetch(partition.trace, request, { ...stored, batches }, call);
      return { ...stored, batches };
    });
    this.handle(fetchRangesMethod, "consume", async (partition, request) => {
      const response = await fetchRanges(partition, request, this.clock);
      this.metrics.recordFetch(response.batches);
      return response;
    });
    const turns = new SearchTurns(this.clock);
    this.handle(
      searchMethod,
      "consume",
      (partition, request, call) => searchPartition(partition, request, turns, call.signal),
    );
  }

  /**
   * Raises a partition that this broker leads above feature level 1, if the cluster's feature level
   * is higher. The partitions of a new cluster stay at feature level 1 until a request needs the
   * coordinator partitions.
   */
  async leaveFirstLevel(partition: ServedPartition): Promise<void> {
    if (this.level < COORDINATOR_LEVEL || partition.replica.level >= COORDINATOR_LEVEL) return;
    partition.requireLeader("raise the feature level of");
    await raiseLevel(partition, COORDINATOR_LEVEL, this.coordinatorLink);
  }

  private serveBackups(): void {
    const backups = new PartitionBackups(this.coordinatorLink, this.assignments);
    this.handle(
      cutPartitionMethod,
      "admin",
      (partition, request) => backups.cut(partition, request),
    );
    this.handle(
      renewPinMethod,
      "admin",
      (partition, request) => backups.renewPin(partition, request),
    );
    this.handle(
      backupFetchMethod,
      "admin",
      (partition, request) => backups.fetch(partition, request),
    );
    this.handle(
      restoreBatchesMethod,
      "admin",
      (partition, request) => backups.restore(partition, request),
    );
    this.handle(backupIdsMethod, "admin", backups.readIds.bind(backups));
    this.handle(restoreIdsMethod, "admin", backups.restoreIds.bind(backups));
    this.handle(restoreMethod, "admin", async (partition, request) => {
      partition.requireLeader("restore");
      await requireLevel(partition, COORDINATOR_LEVEL, this.coordinatorLink, "use");
      return await restore(partition, request);
    });
  }

  private serveSalvage(): void {
    serve(this.process.rpc, planSalvageMethod, async ({ raftGroupId, epoch }, call: Call) => {
      const { hosting, access, clock } = this;
      const hosted = hosting.byRaftGroup(raftGroupName({ raftGroupId, epoch }));
      // The manifest of a quarantined replica may be a substitute that does not name the topic.
      const assigned = this.assignments.replica(raftGroupId);
      if (hosted === undefined || assigned === undefined) {
        const reason = "this broker has no replica of that Raft group";
        throw new TrilogError("unknown_group", `Cannot read the log of ${raftGroupId}: ${reason}`);
      }
      access.authorize(call.principal, "admin", assigned.topic);
      const yieldNow = () => yieldToEventLoop(clock).then(() => call.signal.throwIfAborted());
      const logDir = hosting.logDirectoryOf(hosted);
      const holdsMessages = hosting.holdsMessages(assigned);
      return (await planSalvage(logDir, holdsMessages, yieldNow, hosting.limits)).outcome;
    });
  }

  private serveJobIds(): void {
    const { jobIds, metrics } = this;
    this.handle(appendUniqueMethod, "produce", (partition, request, call) => {
      return metrics.recordProduce(request.batch, jobIds.append(partition, request, call));
    });
    this.handle(findIdMethod, "inspect", jobIds.find.bind(jobIds));
    this.handle(forgetIdsMethod, "consume", jobIds.forget.bind(jobIds));
    serve(this.process.rpc, appendTickMethod, (request) => {
      const partition = this.requireReplica(request.raftGroupId, request.epoch, ServedPartition);
      return metrics.recordProduce(request.batch, jobIds.appendTick(partition, request));
    }, "peers");
    serve(this.process.rpc, appendOutboxMethod, (request) => {
      const partition = this.requireReplica(request.raftGroupId, request.epoch, ServedPartition);
      const response = appendOutbox(partition, this.coordinatorLink, request);
      return metrics.recordProduce(request.batch, response);
    }, "peers");
  }

  private serveOffsets(): void {
    this.handle(
      listOffsetsMethod,
      "inspect",
      (...parameters) => listOffsets(parameters[0], parameters[1]),
    );
    serve(this.process.rpc, highWatermarkMethod, ({ raftGroupId, epoch }) => {
      const partition = this.requireReplica(raftGroupId, epoch, ServedPartition);
      return listOffsets(partition, { raftGroupId, epoch, at: "latest", timeMs: 0 }, "all");
    }, "peers");
    this.handle(lostOffsetsMethod, "inspect", lostOffsets);
    this.handle(compactedMethod, "consume", lastCompaction);
    for (const { method, handler } of offsetMethods.values()) {
      this.handle(
        method,
        "consume",
        (partition, request) =>
          handler(forwardedOffsets(this.committedOffsets, partition), request),
      );
    }
    this.handleOffsets(committedOffsetMethod, committedOffset);
  }

  private serve(): void {
    this.serveMessages();
    this.serveJobIds();
    this.serveOffsets();
    this.handleIn(
      ServedReplica,
      surveyMethod,
      "admin",
      (partition) => Promise.resolve(survey(partition)),
    );
    this.serveSalvage();
    this.handle(advanceMethod, "admin", advance);
    this.serveBackups();
    this.handleIn(
      ServedReplica,
      releaseMethod,
      "admin",
      (partition, _, { caller }) => releaseFor(partition, caller, this.clock),
    );
    const { rpc } = this.process;
    serve(rpc, exportOffsetsMethod, async (request) => {
      // A request from a coordinator proves that the cluster has reached this feature level, even
      // if the managers have not reported it to this broker yet.
      this.level = Math.max(this.level, COORDINATOR_LEVEL);
      const partition = this.requireReplica(request.raftGroupId, request.epoch, ServedPartition);
      return await offsetsForMigration(partition, request, this.coordinatorLink);
    }, "peers");
    serve(rpc, closeTransactionsMethod, async ({ raftGroupId, epoch, ended }) => {
      const servedReplica = this.requireReplica(raftGroupId, epoch, ServedReplica);
      if (servedReplica instanceof ServedPartition) await servedReplica.participant.close(ended);
      if (servedReplica instanceof CoordinatorPartition) {
        await this.coordinators.closeTransactions(servedReplica, ended);
      }
      return {};
    }, "peers");
    serve(rpc, logStartMethod, ({ raftGroupId, epoch }) => {
      return logStartOf(this.requireReplica(raftGroupId, epoch, ServedPartition));
    }, "peers");
    serve(rpc, leadersMethod, ({ groups }) => ({ leaders: this.knownLeaders(groups) }));
    serve(rpc, offerUsersToBrokerMethod, ({ version, users }) => {
      if (users !== null && this.users !== null) this.users.accept(version, users);
      else if (users !== null) this.access.setUsers(version, users);
      return { version: this.access.version };
    }, "peers");
    this.coordinators.serve();
    serveBrokerDelegated(rpc);
    serve(rpc, metricsMethod, async (_, call) => ({ families: await this.metricFamilies(call) }));
    this.process.listen();
    this.reconciler.start();
    void this.managerLink.run();
    // The links of a server that has a manager are checked by that manager's pings.
    if (this.options.neighbour === undefined && !this.options.server) this.managerProbes.start();
    void this.users?.run();
    this.userOffers.start();
    this.startMaintenance();
  }

  /**
   * Returns the heartbeat for the managers, which lists the replicas that this broker hosts and
   * leads.
   */
  private heartbeat(): Heartbeat {
    return {
      replicaId: this.process.directory.replicaId,
      assignmentVersion: this.assignments.version,
      commitMs: this.metrics.takeCommitMs(),
      ...this.reports.lists(),
    };
  }

  /**
   * Returns the leader that the local replica of each Raft group follows. Groups without a known
   * leader are omitted.
   */
  private knownLeaders(groups: RequestOf<typeof leadersMethod>["groups"]): KnownLeader[] {
    return groups.flatMap(({ raftGroupId, epoch }) => {
      const partition = this.hosting.get(raftGroupId)?.partition ?? null;
      const address = partition?.replica.leaderAddress();
      if (partition?.epoch !== epoch || address === undefined) return [];
      return [{ raftGroupId, address, term: partition.replica.raft.term }];
    });
  }

  private ledPartitions(): ServedPartition[] {
    return [...this.hosting.partitions()].filter(({ replica }) => replica.isLeader);
  }

  /** Returns this broker's metrics. Frequent calls are delayed. */
  async metricFamilies(call: Call): Promise<MetricFamily[]> {
    await this.metricsThrottle.acquire(call);
    const { fetching: { waiting }, reconciler: { electionsWon }, retention: { compaction } } = this;
    const ledPartitions = this.ledPartitions();
    const committedOffsets = await collectOffsetMetrics(this.coordinatorLink, ledPartitions);
    const counts = { waiting, leaderships: electionsWon, ...compaction.totals };
    const brokerFamilies = this.metrics.families(ledPartitions, committedOffsets, counts);
    const dataInfo = labelledMetric("trilog_data_info", [[[this.options.logDirectory ?? ""], 1]]);
    const store = this.servedReplica(COORDINATOR_TOPIC, STORE_PARTITION);
    return [
      ...brokerFamilies,
      ...store && this.options.keyValueStore?.metricFamilies(store) || [],
      dataInfo,
      ...this.space.metricFamilies(),
      ...this.memory.metricFamilies(),
      ...this.coordinators.metricFamilies(),
      ...processMetricFamilies(this.process),
    ];
  }

  /**
   * Registers the handler of a method that addresses one message partition by Raft group id and
   * epoch. The caller must have the permission `permission` for the partition's topic.
   */
  private handle<Request extends PartitionRequest, Reply>(
    method: Method<Request, Reply>,
    permission: Permission,
    run: (partition: ServedPartition, request: Request, call: Call) => Promise<Reply>,
  ): void {
    this.handleIn(ServedPartition, method, permission, run);
  }

  /** Does the same as {@link handle} for the replicas of the class `kind`. */
  private handleIn<Served extends ServedReplica, Request extends PartitionRequest, Reply>(
    kind: ReplicaClass<Served>,
    method: Method<Request, Reply>,
    permission: Permission,
    run: (servedReplica: Served, request: Request, call: Call) => Promise<Reply>,
  ): void {
    serve(this.process.rpc, method, async (request, call: Call) => {
      const partition = this.requireReplica(request.raftGroupId, request.epoch, kind);
      // Consumers ask for offsets first, so a refusal names the permission that they need.
      if (
        permission === "inspect" && !this.access.allows(call.principal, permission, partition.topic)
      ) {
        this.access.authorize(call.principal, "consume", partition.topic);
      }
      this.access.authorize(call.principal, permission, partition.topic);
      try {
        const response = await run(partition, request, call);
        // A read may have waited for messages, and the permission may have been revoked meanwhile.
        // A write is acknowledged regardless, because it has already taken effect.
        if (method.isRead) this.access.authorize(call.principal, permission, partition.topic);
        return response;
      } catch (thrown) {
        throw this.quarantineIfCorrupt(partition, thrown);
      }
    });
  }

  /** Registers a handler that needs the `consume` permission and the committed offsets. */
  handleOffsets<Request extends PartitionRequest, Reply>(
    method: Method<Request, Reply>,
    run: CommittedOffsetHandler<Method<Request, Reply>>,
  ): void {
    this.handle(
      method,
      "consume",
      (partition, request) => run(partition, request, this.committedOffsets),
    );
  }

  /**
   * Returns this broker's replica of a Raft group, which must be an instance of `kind`. Throws
   * `unknown_group` if there is none, which means that the caller's metadata or this broker's
   * assignments are out of date.
   */
  requireReplica<Served extends ServedReplica>(
    raftGroupId: string,
    epoch: number,
    kind: ReplicaClass<Served>,
  ): Served {
    const hosted = this.hosting.get(raftGroupId);
    const partition = hosted?.partition instanceof kind ? hosted.partition : null;
    if (partition?.epoch === epoch) return partition;
    if (hosted?.partition && partition === null && isForMessages(kind)) throw internalTopicError();
    const reason = hosted?.manifest.state === "quarantined"
      ? `its replica on ${this.options.name} is quarantined`
      : partition === null
      ? "this broker has no open replica of that Raft group"
      : `this broker's replica is in epoch ${partition.epoch}`;
    throw new TrilogError(
      "unknown_group",
      `Cannot serve ${raftGroupId} in epoch ${epoch}: ${reason}`,
    );
  }

  /**
   * Returns the feature level that a Raft group may rise to. At feature level 1, a partition stores
   * the committed offsets of consumer groups in its own log. Such a partition must stay at that
   * level until the coordinator partitions are ready.
   */
  private targetLevel(raftGroup: string): number {
    if (this.coordinatorLink.partitionLevel === this.level) return this.level;
    const partition = this.hosting.byRaftGroup(raftGroup)?.partition ?? null;
    const mayRaiseLevel = partition !== null &&
      (!(partition instanceof ServedPartition) || partition.replica.level >= COORDINATOR_LEVEL);
    return mayRaiseLevel ? this.level : this.coordinatorLink.partitionLevel;
  }

  private quarantineIfCorrupt(partition: ServedReplica, thrown: unknown): unknown {
    if (!(thrown instanceof TrilogError) || thrown.code !== "corrupt") return thrown;
    this.quarantine(partition.replica.group, thrown);
    const message = `Cannot serve ${partition.label}: its replica on this broker is corrupt`;
    return new TrilogError("unknown_group", message, { cause: thrown });
  }

  private quarantine(group: string, error: TrilogError): void {
    const hosted = this.hosting.byRaftGroup(group);
    if (hosted?.manifest.state === "open") this.hosting.quarantine(hosted, error);
  }

  private applyAssignments(assignments: Assignments): void {
    const { directory, peers } = this.process;
    for (const id of assignments.superseded) {
      if (!directory.peerRecord(id).superseded) this.process.supersede(id);
    }
    this.reconciler.applyAssignments(assignments);
    // A new, empty replica has no membership yet, and so no addresses of its peers. It needs the
    // addresses from the assignments to respond to its leader.
    const supersededIds = new Set(assignments.superseded);
    for (const { replicaId, address } of assignments.peers) {
      if (replicaId === directory.replicaId || supersededIds.has(replicaId)) continue;
      peers.setAddress(replicaId, address);
    }
    for (const { replica } of this.hosting.served()) {
      for (const [id, node] of Object.entries(replica.raft.membership.nodes)) {
        if (id === directory.replicaId) continue;
        peers.setAddress(id, this.dialAddress(id, node), [node.address]);
      }
    }
  }

  /**
   * Returns the address of a peer. The address that the managers have recorded is preferred,
   * because the address in a Raft membership may be out of date.
   */
  private dialAddress(id: ReplicaId, node: NodeInfo): string {
    return this.assignments.addressOf(id) ?? node.address;
  }

  /**
   * Starts the periodic maintenance. New partitions, and partitions whose entries wait for disk
   * space, are checked more often than the others.
   */
  private startMaintenance(): void {
    const { retentionEveryMs: everyMs = 5_000, offsetCleaningEveryMs = 10_000 } = this.options;
    const stepMs = Math.min(everyMs, 500);
    this.memory.start();
    this.timers.push(
      every(this.clock, stepMs, () => {
        this.space.check();
        this.memory.check();
        this.applyRetention(everyMs - stepMs / 2);
      }),
      every(this.clock, offsetCleaningEveryMs, () => {
        void this.offsetCleaner.clean(
          unmigratedOffsets(this.ledPartitions(), this.committedOffsets),
        );
      }),
    );
  }

  /**
   * Applies retention. If the last check of all partitions began more than `everyMs` ago, a new one
   * starts. Otherwise only partitions that are new or out of disk space are checked.
   */
  private applyRetention(everyMs: number): void {
    const nowMs = this.clock.monotonicMs();
    const isDue = nowMs - this.rounds.lastMs > everyMs;
    const partitions = isDue
      ? this.rounds.next([...this.hosting.partitions()], this.assignments.version, nowMs)
      : this.reconciler.active;
    for (const partition of partitions) {
      if (!(partition instanceof ServedPartition)) continue;
      if (!isDue && !partition.replica.diskFull && this.retention.isConfigured(partition)) continue;
      this.logStarts.maintain(partition);
      const assigned = this.assignments.replica(partition.raftGroupId);
      if (assigned === undefined || assigned.isRestoring) continue;
      this.retention.maintain(partition, assigned.settings, this.managerLink.hasRecentAssignments);
      if (assigned.untilDone) this.finishedMessages.maintain(partition);
      this.jobIds.maintain(partition);
      this.senderEviction.maintain(partition);
      void partition.participant.resolveStale();
    }
  }

  private stopBackgroundTasks(): void {
    this.stopping = true;
    this.space.stop();
    this.memory.stop();
    this.managerLink.stop();
    this.managerProbes.stop();
    this.process.fitness!.stop();
    this.users?.stop();
    this.userOffers.stop();
    this.topics.stop();
    this.reconciler.stop();
    this.coordinators.stop();
    for (const timer of this.timers) timer.cancel();
  }

  private fatal(thrown: unknown): void {
    if (this.stopping) return;
    this.stopBackgroundTasks();
    this.process.host.stop();
    this.options.onFatal(toTrilogError(thrown));
  }
}

function isForMessages(kind: ReplicaClass<ServedReplica>): boolean {
  return kind === ServedPartition;
}

/** The configuration of a broker. */
export interface BrokerOptions extends Omit<ProcessOptions, "addressesOf" | "onMembership"> {
  /** The addresses of one or more managers. */
  readonly managers: readonly string[];
  /** Returns an unpredictable id, such as the token that links children to their parent. */
  readonly newRequestId?: () => string;
  /**
   * The users and permissions, if another part of this process maintains them. By default the
   * broker fetches them from the managers.
   */
  readonly access?: Access;
  /** The key-value store, which `lib/server` supplies. */
  readonly keyValueStore?: StoreHosting | undefined;
  /** The path of the data directory. It is used only as a label in metrics. */
  readonly logDirectory?: string;
  /** The broker's failure domain, or an empty string if it has none. */
  readonly rack: string;
  /**
   * The name of the server that this broker is part of. By default the broker counts as a server of
   * its own.
   */
  readonly server?: string;
  /** The address at which clients outside a port mapping reach this broker. */
  readonly publicAddress?: string | undefined;
  /** The size at which a segment of a partition's log is closed. */
  readonly segmentBytes: number;
  /**
   * The maximum size of the journal. If it is 0, every log syncs its own file. The default is
   * `limits.journalBytes`.
   */
  readonly journalBytes?: number;
  /** The default is the limits of real servers. */
  readonly limits?: ServerLimits | undefined;
  /** The default is an unlimited budget. */
  readonly memory?: MemoryOptions | undefined;
  /** Counts the rare branches that are reached. Only simulations set it. */
  readonly marks?: Marks | undefined;
  /** Called after each dispatch round. Simulations use it to check the coordinator's invariants. */
  readonly afterRound?: CoordinatorServiceOptions["afterRound"];
  readonly observeRounds?: CoordinatorServiceOptions["observeRounds"];
  readonly afterBackupDelay?: CoordinatorServiceOptions["afterBackupDelay"];
  /** The interval between retention checks. The default is five seconds. */
  readonly retentionEveryMs?: number;
  /**
   * The interval between searches for the offsets of deleted groups. The default is ten seconds.
   */
  readonly offsetCleaningEveryMs?: number;
}
