/**
 * The broker role: one process with many partitions. It opens what its disk holds, registers with
 * the managers, makes what it hosts as they want it, and serves producers and consumers.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { CostlyAnswers } from "../../base/costly_answers.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { deferred } from "../../base/deferred.ts";
import { FIRST_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { type MetricFamily, single } from "../../base/metrics.ts";
import { every } from "../../base/periodic.ts";
import type { PartitionRequest } from "../client/access.ts";
import { Client } from "../client/client.ts";
import {
  advanceMethod,
  type Assignments,
  backupFetchMethod,
  closeTransactionsMethod,
  committedOffsetMethod,
  compactedMethod,
  consumerPositionMethod,
  cutPartitionMethod,
  deleteConsumerMethod,
  dequeueMethod,
  fetchMethod,
  HOMES,
  HOMES_SINCE,
  HOMES_TOPIC,
  keptPositionsMethod,
  type KnownLeader,
  leadersMethod,
  listOffsetsMethod,
  lostOffsetsMethod,
  type Method,
  metricsMethod,
  produceMethod,
  renewPinMethod,
  type RequestOf,
  restoreBatchesMethod,
  restoreMethod,
  surveyMethod,
  traceMethod,
} from "../protocol/mod.ts";
import { serve } from "../protocol/calls.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { NodeInfo, ReplicaId } from "../../consensus/raft/types.ts";
import { type ProcessOptions, ServerProcess } from "../../consensus/multiraft/process.ts";
import { processFamilies } from "../../consensus/multiraft/process_metrics.ts";
import { Access, type Principal } from "../access/access.ts";
import { serveBrokerDelegated } from "../access/delegation.ts";
import type { Right } from "../protocol/users.ts";
import { DeferredSyncs } from "../../consensus/storage/deferred_syncs.ts";
import { JournaledDisk } from "../../consensus/storage/journaled_disk.ts";
import { BrokerMetrics } from "./broker_metrics.ts";
import { consumerPosition, deleteConsumer, dequeue } from "./consuming.ts";
import { fetchFor } from "./earlier_clients.ts";
import { Fetching } from "./fetching.ts";
import { FinishedMessages } from "./finished_messages.ts";
import { offsetMethods } from "./group_offsets.ts";
import { Homes } from "./homes.ts";
import { Hosting } from "./hosting.ts";
import { LatestAssignments } from "./latest_assignments.ts";
import { type Heartbeat, ManagerLink } from "./manager_link.ts";
import { OffsetCleaning } from "./offset_cleaning.ts";
import { committedOffset, compacted, listOffsets, lostOffsets } from "./offsets.ts";
import { takesPart } from "./participation.ts";
import { PartitionBackups } from "./partition_backups.ts";
import { keptPositions, type PositionHandler, Positions } from "./positions.ts";
import { advance, produce, restore } from "./producing.ts";
import { releaseFor, releaseMethod } from "./rebuilding.ts";
import { requireKnownState } from "./replica_start.ts";
import { Retention } from "./retention.ts";
import { raiseLevel, type ServedPartition } from "./served_partition.ts";
import { Reports } from "./reports.ts";
import { Steering } from "./steering.ts";
import { survey } from "./succession.ts";
import { UpkeepRounds } from "./upkeep_rounds.ts";
import { UserCopy } from "./user_copy.ts";
import { noteFetch } from "./tracing.ts";

/** Methods about replicas, whatever they hold. */
const REPLICA_METHODS = new Set([surveyMethod.name, releaseMethod.name]);

export class Broker {
  readonly process: ServerProcess;
  readonly hosting: Hosting;
  /** The cluster as its clients see it: other brokers lead what this one needs. */
  readonly queue: Client;
  private readonly homes: Homes;
  private readonly positions: Positions;
  private readonly assignments = new LatestAssignments();
  /** What clients may do; not known before a manager or the disk has named the users. */
  readonly access: Access;
  private readonly users: UserCopy | null;
  private readonly steering: Steering;
  private readonly reports: Reports;
  private readonly link: ManagerLink;
  private readonly fetching: Fetching;
  private readonly metrics: BrokerMetrics;
  private readonly retention: Retention;
  private readonly finished: FinishedMessages;
  private readonly offsetCleaning: OffsetCleaning;
  private readonly clock: Clock;
  /** The cluster's, as far as the managers have said. */
  level = FIRST_LEVEL;
  /** Resolved by the first answer to a heartbeat, which names the level; null from then on. */
  private registration: PromiseWithResolvers<void> | null = deferred();
  private readonly timers: Timer[] = [];
  private readonly rounds = new UpkeepRounds();
  private stopping = false;

  private constructor(private readonly options: BrokerOptions) {
    const { clock, logger, random } = options;
    this.clock = clock;
    this.access = options.access ?? new Access(false);
    const syncs = new DeferredSyncs(options.disk);
    const disk = new JournaledDisk(syncs, options.journalBytes ?? limits.journalBytes);
    this.process = new ServerProcess({
      ...options,
      users: this.access,
      disk,
      addressesOf: (id, node) => [this.dialAddress(id, node), node.address],
      whyFormer: (name) => this.assignments.whyFormer(name),
      onCorrupt: (group, error) => this.rotted(group, error),
      onFatal: (error) => this.fatal(error),
      requireKnownState,
      wantedLevel: (group) => this.wantedLevel(group),
    }, "broker");
    const { directory, host, caller, rpc } = this.process;
    disk.begin(directory);
    this.hosting = new Hosting({
      ...options,
      assignments: this.assignments,
      disk,
      syncs,
      host,
      identity: directory,
      clusterLevel: () => this.knownLevel(),
      coordinators: {
        prepare: () => this.positions.prepare(),
        takesPart: (question) => takesPart(this.queue, question),
      },
    });
    const { hosting, access } = this;
    this.steering = this.newSteering();
    const activity = () => host.hasWoken ? null : this.steering.activity;
    this.reports = new Reports(hosting, clock, activity);
    const queue = this.queue = Client.unconnected({
      bootstrap: options.managers,
      caller,
      clock,
      random,
    });
    const { managers } = queue;
    const home = (groupId: string, epoch: number) => this.hosted(groupId, epoch, true);
    const homes = () =>
      Array.from({ length: HOMES }, (_, at) => this.served(HOMES_TOPIC, at))
        .map((partition) => partition?.home ? partition : undefined);
    this.homes = new Homes({ clock, logger, access, queue, homes, home, rpc });
    this.positions = new Positions(queue, () => this.level);
    this.users = options.access !== undefined
      ? null
      : new UserCopy({ access, disk: options.disk, managers, clock, logger });
    this.link = this.newLink();
    this.fetching = new Fetching(clock);
    this.metrics = new BrokerMetrics(clock);
    this.retention = new Retention({ clock, logger, random });
    this.finished = new FinishedMessages(this.positions, logger);
    this.offsetCleaning = new OffsetCleaning(queue, this.positions, this.homes, logger);
  }

  /** The cluster's level, by the managers' word or by what is stored here; null: neither tells it. */
  private knownLevel(): number | null {
    const level = Math.max(this.level, this.process.directory.level);
    return level === FIRST_LEVEL && this.registration !== null ? null : level;
  }

  private newSteering(): Steering {
    const { options, hosting, assignments, clock } = this;
    return new Steering({
      self: this.process.directory.replicaId,
      node: () => ({ name: options.name, address: this.process.address }),
      hosting,
      assignments,
      caller: this.process.caller,
      clock,
      logger: options.logger,
      electionTimeoutMs: options.electionTimeoutMs,
      onNews: () => this.link.reportNow(),
      onFailed: (error) => this.fatal(error),
    });
  }

  private newLink(): ManagerLink {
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
      onAssignments: (assignments) => this.take(assignments),
      onLevel: (level) => {
        this.level = Math.max(this.level, level);
        this.registration?.resolve();
        this.registration = null;
      },
      onRefused: (error) => this.fatal(error),
    });
  }

  /**
   * Opens the data directory and every replica in it, binds the port and starts; registration goes
   * on in the background for as long as it takes.
   */
  static start(options: BrokerOptions): Broker {
    const broker = new Broker(options);
    try {
      broker.users?.load();
      broker.hosting.openAll();
      broker.serve();
    } catch (thrown) {
      void broker.process.stop();
      throw thrown;
    }
    return broker;
  }

  /** Resolves when this broker is registered and knows level and partitions; null: it does. */
  get registering(): Promise<void> | null {
    return this.registration?.promise ?? null;
  }

  /** Address that others dial. */
  get address(): string {
    return this.process.address;
  }

  /** The topic of a group of which a replica is wanted here; undefined where none is. */
  topicOf(groupId: string): string | undefined {
    return this.assignments.replica(groupId)?.topic;
  }

  /** The replica here of a topic's partition; undefined where there is none that takes part. */
  served(topic: string, partition: number): ServedPartition | undefined {
    const wanted = this.assignments.replicaOf(topic, partition);
    const found = this.hosting.get(wanted?.groupId ?? "")?.partition ?? undefined;
    // A replica of an epoch that was given up is closed a moment later.
    return found?.epoch === wanted?.epoch ? found : undefined;
  }

  /** Whether a caller may read the entries of a Raft group here. */
  mayReadLog(principal: Principal, group: string): boolean {
    const topic = this.hosting.byRaftGroup(group)?.notes.topic;
    return topic !== undefined && this.access.mayReadLog(principal, topic);
  }

  /** Hands leaderships over, then stops; nothing acknowledged is lost either way. */
  async stop(): Promise<void> {
    if (this.stopping) return;
    this.end();
    await this.hosting.admit();
    await this.process.handOver(2_000);
    for (const partition of this.hosting.served()) partition.wakeAll();
    await this.process.stop();
    this.queue.close();
  }

  /** Takes messages in, hands them out, and says who got them. */
  private serveMessages(): void {
    this.handle(produceMethod, "produce", (partition, request, call) => {
      return this.metrics.producing(request, produce(partition, request, call));
    });
    this.handle(traceMethod, "consume", async ({ trace }, { offset, producerId }) => {
      return await trace.of(offset, producerId);
    });
    this.handle(fetchMethod, "consume", async (partition, request, call) => {
      const answer = await this.metrics.fetching(fetchFor(call, this.fetching, partition, request));
      noteFetch(partition.trace, request, answer, call);
      return answer;
    });
    this.handlePositions(dequeueMethod, async (partition, request, positions) => {
      const answer = await this.metrics.dequeuing(dequeue(partition, request, positions));
      const { offset } = answer;
      const consumer = `consumer ${request.consumer}`;
      if (offset !== null) partition.trace.fetched(offset, offset + 1, consumer, "the HTTP API");
      return answer;
    });
  }

  /**
   * Raises a partition that is led here from level 1, if the cluster has a higher one. Partitions of a
   * new cluster stay at level 1 until something needs the coordinator partitions.
   */
  async leaveFirstLevel(partition: ServedPartition): Promise<void> {
    if (this.level < HOMES_SINCE || partition.replica.level >= HOMES_SINCE) return;
    partition.requireLeader("raise the feature level of");
    await this.positions.prepare();
    await raiseLevel(partition, HOMES_SINCE);
  }

  private serveBackups(): void {
    const backups = new PartitionBackups(this.positions, this.assignments);
    this.handle(cutPartitionMethod, "admin", (at, request) => backups.cut(at, request));
    this.handle(renewPinMethod, "admin", (at, request) => backups.renewPin(at, request));
    this.handle(backupFetchMethod, "admin", (at, request) => backups.fetch(at, request));
    this.handle(restoreBatchesMethod, "admin", (at, request) => backups.restore(at, request));
    this.handle(restoreMethod, "admin", async (partition, request) => {
      partition.requireLeader("restore");
      await backups.requireLevel(partition, HOMES_SINCE);
      return await restore(partition, request);
    });
  }

  private serve(): void {
    this.serveMessages();
    this.handle(listOffsetsMethod, "consume", (...asked) => listOffsets(asked[0], asked[1]));
    this.handle(lostOffsetsMethod, "consume", lostOffsets);
    this.handle(compactedMethod, "consume", compacted);
    for (const { method, handler } of offsetMethods.values()) {
      this.handle(method, "consume", (at, request) => handler(this.positions.in(at), request));
    }
    this.handlePositions(consumerPositionMethod, consumerPosition);
    this.handlePositions(deleteConsumerMethod, deleteConsumer);
    this.handlePositions(committedOffsetMethod, committedOffset);
    this.handle(surveyMethod, "admin", (partition) => Promise.resolve(survey(partition)));
    this.handle(advanceMethod, "admin", advance);
    this.serveBackups();
    this.handle(releaseMethod, "admin", (at, _, { caller }) => releaseFor(at, caller, this.clock));
    const { rpc } = this.process;
    serve(rpc, keptPositionsMethod, async (request) => {
      // A home that asks is proof of the level, whatever the managers have said here.
      this.level = Math.max(this.level, HOMES_SINCE);
      const partition = this.hosted(request.groupId, request.epoch, false);
      if (partition.replica.level < HOMES_SINCE) await this.positions.prepare();
      return await keptPositions(partition, request);
    }, "peers");
    serve(rpc, closeTransactionsMethod, async ({ groupId, epoch, ended }) => {
      const partition = this.hosted(groupId, epoch, null);
      if (partition.home === null) await partition.participation.close(ended);
      else await this.homes.closeTransactions(partition, ended);
      return {};
    }, "peers");
    serve(rpc, leadersMethod, ({ groups }) => ({ leaders: this.knownLeaders(groups) }));
    this.homes.serve();
    serveBrokerDelegated(rpc);
    const costly = new CostlyAnswers(this.clock);
    serve(rpc, metricsMethod, async (_, call) => {
      await costly.turn(call);
      return { families: await this.families() };
    });
    this.process.listen();
    this.steering.start();
    void this.link.run();
    void this.users?.run();
    this.startUpkeep();
  }

  /** What this broker leads and hosts, for the managers. */
  private heartbeat(): Heartbeat {
    return {
      replicaId: this.process.directory.replicaId,
      assignmentVersion: this.assignments.version,
      commitMs: this.metrics.takeCommitMs(),
      ...this.reports.lists(),
    };
  }

  /** The leaders that the replicas here follow; without the groups that have none. */
  private knownLeaders(groups: RequestOf<typeof leadersMethod>["groups"]): KnownLeader[] {
    return groups.flatMap(({ groupId, epoch }) => {
      const partition = this.hosting.get(groupId)?.partition ?? null;
      const address = partition?.replica.leaderAddress();
      if (partition?.epoch !== epoch || address === undefined) return [];
      return [{ groupId, address, term: partition.replica.raft.term }];
    });
  }

  private led(): ServedPartition[] {
    return [...this.hosting.partitions()].filter(({ replica }) => replica.isLeader);
  }

  private async families(): Promise<MetricFamily[]> {
    const { fetching: { waiting }, steering: { leaderships }, retention: { compaction } } = this;
    const led = this.led();
    const positions = await this.positions.shown(led);
    const counts = { waiting, leaderships, ...compaction.totals };
    const own = this.metrics.families(led, positions, counts);
    const help = "Always 1; where the broker has its data is a label.";
    const labels = ["directory", this.options.logDirectory ?? ""];
    const place = single("gauge", "trilog_data_info", help, 1, labels);
    return [...own, place, ...this.homes.families(), ...processFamilies(this.process)];
  }

  /**
   * Serves a method of one partition, which the request names by group and epoch, for callers that
   * have the right for its topic.
   */
  private handle<Request extends PartitionRequest, Answer>(
    method: Method<Request, Answer>,
    right: Right,
    run: (partition: ServedPartition, request: Request, call: Call) => Promise<Answer>,
  ): void {
    serve(this.process.rpc, method, async (request, call: Call) => {
      const isHome = REPLICA_METHODS.has(method.name) ? null : false;
      const partition = this.hosted(request.groupId, request.epoch, isHome);
      this.access.authorize(call.principal, right, partition.topic);
      try {
        const answer = await run(partition, request, call);
        // It may have waited for messages: the right may be gone. A change is answered, as it was made.
        if (method.isRead) this.access.authorize(call.principal, right, partition.topic);
        return answer;
      } catch (thrown) {
        throw this.seenRot(partition, thrown);
      }
    });
  }

  private handlePositions<Request extends PartitionRequest, Answer>(
    method: Method<Request, Answer>,
    run: PositionHandler<Method<Request, Answer>>,
  ): void {
    this.handle(method, "consume", (partition, request) => run(partition, request, this.positions));
  }

  /**
   * The replica here of a partition, or of a home of groups. Throws `unknown_group`: the caller's
   * metadata, or this broker's assignments, are old.
   */
  private hosted(groupId: string, epoch: number, isHome: boolean | null): ServedPartition {
    const hosted = this.hosting.get(groupId);
    const partition = hosted?.partition ?? null;
    const isMeant = isHome === null || (partition?.home ?? null) !== null === isHome;
    if (partition !== null && partition.epoch === epoch && isMeant) return partition;
    const state = hosted?.notes.state === "quarantined"
      ? `its replica on ${this.options.name} is quarantined`
      : partition === null || !isMeant
      ? "it is not hosted here"
      : `its epoch is ${partition.epoch}`;
    throw new TrilogError("unknown_group", `Cannot serve ${groupId} in epoch ${epoch}: ${state}`);
  }

  /** Only a partition that still stores committed offsets waits for the group coordinators. */
  private wantedLevel(raftGroup: string): number {
    if (this.positions.partitionLevel === this.level) return this.level;
    const partition = this.hosting.byRaftGroup(raftGroup)?.partition ?? null;
    const isFree = partition !== null &&
      (partition.home !== null || partition.replica.level >= HOMES_SINCE);
    return isFree ? this.level : this.positions.partitionLevel;
  }

  private seenRot(partition: ServedPartition, thrown: unknown): unknown {
    if (!(thrown instanceof TrilogError) || thrown.code !== "corrupt") return thrown;
    this.rotted(partition.replica.group, thrown);
    const message = `Cannot serve ${partition.label}: its replica here has rotted`;
    return new TrilogError("unknown_group", message, { cause: thrown });
  }

  private rotted(group: string, error: TrilogError): void {
    const hosted = this.hosting.byRaftGroup(group);
    if (hosted?.notes.state === "open") this.hosting.quarantine(hosted, error);
  }

  private take(assignments: Assignments): void {
    const { directory, peers } = this.process;
    for (const id of assignments.superseded) {
      if (!directory.peerRecord(id).superseded) this.process.supersede(id);
    }
    this.steering.take(assignments);
    // A blank replica has no membership to learn addresses from, and must answer its leader.
    const former = new Set(assignments.superseded);
    for (const { replicaId, address } of assignments.peers) {
      if (replicaId === directory.replicaId || former.has(replicaId)) continue;
      peers.setAddress(replicaId, address);
    }
    for (const { replica } of this.hosting.served()) {
      for (const [id, node] of Object.entries(replica.raft.membership.nodes)) {
        if (id === directory.replicaId) continue;
        peers.setAddress(id, this.dialAddress(id, node), [node.address]);
      }
    }
  }

  /** The managers have the present address; a membership may have a former one. */
  private dialAddress(id: ReplicaId, node: NodeInfo): string {
    return this.assignments.addressOf(id) ?? node.address;
  }

  /** New partitions, and those whose entries wait for room, are looked after more often. */
  private startUpkeep(): void {
    const { retentionEveryMs: everyMs = 5_000, offsetCleaningEveryMs = 10_000 } = this.options;
    const stepMs = Math.min(everyMs, 500);
    this.timers.push(
      every(this.clock, stepMs, () => this.retain(everyMs - stepMs / 2)),
      every(this.clock, offsetCleaningEveryMs, () => void this.offsetCleaning.clean(this.led())),
    );
  }

  /** Looks after the retention of partitions where the last round is `everyMs` ago. */
  private retain(everyMs: number): void {
    const nowMs = this.clock.monotonicMs();
    const isDue = nowMs - this.rounds.lastMs > everyMs;
    const partitions = isDue
      ? this.rounds.next([...this.hosting.partitions()], this.assignments.version, nowMs)
      : this.steering.awake;
    for (const partition of partitions) {
      const { home, replica } = partition;
      const isOther = home !== null || !replica.diskFull && this.retention.hasSeen(partition);
      if (!isDue && isOther) continue;
      const assigned = this.assignments.replica(partition.groupId);
      if (assigned === undefined || assigned.isRestoring) continue;
      this.retention.lookAfter(partition, assigned.settings);
      if (assigned.untilDone) this.finished.lookAfter(partition);
      void partition.participation.lookAfter();
    }
  }

  private end(): void {
    this.stopping = true;
    this.link.stop();
    this.users?.stop();
    this.steering.stop();
    this.homes.stop();
    for (const timer of this.timers) timer.cancel();
  }

  private fatal(thrown: unknown): void {
    if (this.stopping) return;
    this.end();
    this.process.host.stop();
    this.options.onFatal(toTrilogError(thrown));
  }
}

/** What a broker is made with. */
export interface BrokerOptions extends Omit<ProcessOptions, "addressesOf" | "onMembership"> {
  /** Addresses of some managers. */
  readonly managers: readonly string[];
  /** Where another part of the process keeps the users; by default the broker asks for them. */
  readonly access?: Access;
  /** Where it has its data, for people. */
  readonly logDirectory?: string;
  /** Failure domain; empty for none. */
  readonly rack: string;
  /** Name of the server that it is a part of; by default it is one by itself. */
  readonly server?: string;
  /** Where clients outside a port mapping reach it. */
  readonly publicAddress?: string | undefined;
  /** A segment of a partition's log is closed at this size. */
  readonly segmentBytes: number;
  /** Largest size of the journal; 0: every log syncs its own file. Default `limits.journalBytes`. */
  readonly journalBytes?: number;
  /** How often retention is looked after; default five seconds. */
  readonly retentionEveryMs?: number;
  /** How often offsets of deleted groups are looked for; default ten seconds. */
  readonly offsetCleaningEveryMs?: number;
}
