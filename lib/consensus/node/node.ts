/**
 * This module implements a node: a server of one replicated state machine, such as the bank, the
 * key-value store or the managers' metadata. It bootstraps or joins its cluster, replicates
 * commands and answers queries.
 */

import type { Timer } from "../../base/time/clock.ts";
import { levelOf } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { RateLimitedLog } from "../../base/logging/rate_limited_log.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { NO_MEMBERS, withoutLevel } from "../raft/membership.ts";
import type { Membership, NodeInfo, RaftStatus } from "../raft/types.ts";
import { compareGroups, type GroupDirectory, listGroups } from "../storage/directory/groups.ts";
import { setAside } from "../storage/directory/identity.ts";
import { groupDirectory } from "../storage/directory/layout.ts";
import { corrupt, unlessCorrupt } from "../storage/recovery/corrupt_file.ts";
import { openSegmentLog } from "../storage/segment_log.ts";
import type { LogStore, OpenOptions } from "../storage/store.ts";
import { Bootstrap, HELLO_METHOD, PREPARE_METHOD } from "./bootstrap.ts";
import type { Examiner } from "./candidate_checks.ts";
import { CatchUp, type CaughtUp } from "./catch_up.ts";
import type { NodeContext } from "./context.ts";
import { GroupService, PROPOSE_METHOD, type ReadMode } from "./group_service.ts";
import { LEVEL_METHOD, LevelService } from "./level_service.ts";
import { type Growth, supersededReason } from "./member_plan.ts";
import { MemberService } from "./member_service.ts";
import {
  COMMANDS_METHOD,
  commandsCodec,
  JOIN_METHOD,
  joinCodec,
  MEMBER_METHOD,
  type NodeStatus,
  nodeStatusCodec,
  outcomesCodec,
  QUERIES_METHOD,
  queriesCodec,
  STATUS_METHOD,
} from "./protocol.ts";
import type { AllowedCallers } from "../net/rpc.ts";
import { type ProcessOptions, ServerProcess } from "../multiraft/process.ts";
import { raiseBeforeCommand } from "../multiraft/raise_level.ts";
import { type LeaseOptions, raftOptions } from "../multiraft/raft_options.ts";
import type { EarlyCheckpointPolicy } from "../multiraft/snapshots/early_checkpoints.ts";
import { StopCheckpoints } from "../multiraft/snapshots/stop_checkpoints.ts";
import type { Replica } from "../multiraft/replica.ts";
import type { ReplicaObserver } from "../multiraft/replica_types.ts";
import { NodeResources } from "./resources.ts";
import { SessionMachine } from "./sessions.ts";
import type { Outcome } from "./turn_batches.ts";
import type { StateMachine } from "../multiraft/state_machine.ts";
import { EventLog, type RequestFormatter } from "./event_log.ts";
import { NODE_EFFECTS } from "./method_effects.ts";
import { isLoopbackHost, parseAddress } from "../net/addresses/address.ts";
import { OtherClusters, requireNotRecalled } from "./other_clusters.ts";
import { PeerListWarning } from "./peer_list_warning.ts";
import {
  type Recall,
  RECALL_METHOD,
  recallCodec,
  type RecallResponse,
  RecallSender,
} from "./recall.ts";

/** A state machine that may deduplicate its clients' requests. */
export type DeduplicatingMachine = StateMachine & {
  /**
   * The total number of requests that the state machine has recorded for deduplication. This number
   * is part of new request ids.
   */
  readonly requestsSeen?: number;
};

export interface NodeOptions
  extends Omit<ProcessOptions, "addressesOf" | "onMembership" | "onOtherIdentity"> {
  /** The Raft group id, such as `atm`. It must be the same on all nodes. */
  readonly group: string;
  /**
   * The kind of node, as shown to users and stored in the data directory. The default is the Raft
   * group id.
   */
  readonly role?: string;
  /** Creates the state machine at each start. The node wraps it with sessions. */
  readonly machine: () => DeduplicatingMachine;
  /**
   * All nodes in `--peers`, including this one, with the addresses at which this node reaches them.
   */
  readonly peers: readonly NodeInfo[];
  /**
   * With `false`, an empty node only joins. With `true`, a lone one bootstraps without listening for a
   * recall first, which is also the default on port 0, and on a loopback address without a token.
   */
  readonly bootstrap?: boolean | undefined;
  /** Returns whether a backup was restored into the state machine. A recall never stops such a node. */
  readonly holdsRestoredBackup?: () => boolean;
  /**
   * Set it if the name was derived from the address. A member keeps its first name when it moves, so
   * such a node obeys a recall under any name.
   */
  readonly hasDerivedName?: boolean;
  /** The path of the file `recalled` in errors, if `disk` is only a part of the user's directory. */
  readonly recalledFile?: string;
  /** The size at which a log segment is closed and a checkpoint is taken. */
  readonly segmentBytes: number;
  /** Makes the node take checkpoints before a segment is full, and at a clean stop. */
  readonly earlyCheckpoints?: EarlyCheckpointPolicy;
  readonly spareBytes?: OpenOptions["spareBytes"];
  /**
   * Who may call the node's methods for commands, queries and membership changes. The default is
   * `clients`. With `peers`, clients cannot call them, and the code that starts the node must
   * provide other methods that check clients' permissions.
   */
  readonly reach?: AllowedCallers;
  /**
   * Set it if other parts of a server also run on the node's `process`. The remaining timers and
   * calls, and everything after a fatal error, are then left to the end of the program.
   */
  readonly isProcessShared?: boolean;
  /** The read mode. The default is `index`. */
  readonly reads?: ReadMode;
  /**
   * The leader lease settings (see `RaftOptions`), which must be the same on all nodes. By default
   * there are no leases.
   */
  readonly lease?: LeaseOptions;
  /**
   * Makes the node an interchangeable server: it knows `peers` only by address, any server with the
   * token may join, and the leader chooses the voters.
   */
  readonly growth?: Growth;
  /**
   * The time without contact after which an empty node at another address may take over a member's
   * name. The default is one minute.
   */
  readonly takeoverMs?: number | undefined;
  /** If it is set, an empty node fails with this error instead of taking over a member's name. */
  readonly takeoverError?: Error | undefined;
  /** Examines a new member before it is admitted, and before it becomes a voter. */
  readonly examiner?: Examiner;
  /** See `LevelServiceOptions.afterMs`. */
  readonly levelAfterMs?: number;
  /** Called when this node has caught up with the entries that it missed. */
  readonly onCaughtUp?: (caughtUp: CaughtUp) => void;
  /** Called with the reason why the node is not in a cluster yet. See `Bootstrap`. */
  readonly onWaiting?: (reason: string) => void;
  /** See `Checkpoints.beforeStore`. */
  readonly beforeCheckpoint?: () => Promise<void>;
  /** See `Checkpoints.isDeferred`. */
  readonly defersCheckpoint?: (index: number) => boolean;
  /** Enables logging of every Raft event, and formats the requests in those log lines. */
  readonly events?: RequestFormatter;
}

/** The time that a stop takes at most for the transfer of its leadership and for a checkpoint. */
const STOP_MS = 1_000;

export class Node {
  readonly process: ServerProcess;
  readonly service: GroupService;
  /**
   * This node's replica, or null until it belongs to a cluster. It is read-only for other classes.
   */
  replica: Replica | null = null;
  /** The application's state machine, without the session wrapper. */
  readonly machine: DeduplicatingMachine;
  private readonly bootstrap: Bootstrap;
  private readonly recalls: RecallSender;
  readonly otherClusters: OtherClusters;
  private readonly peerListWarning: PeerListWarning | null;
  /** Manages the group's feature level. */
  readonly levels: LevelService;
  /** Adds and removes members through the leader. */
  readonly membership: MemberService;
  private readonly requestLog: RateLimitedLog;
  private readonly catchUp = new CatchUp((caughtUp) => this.caughtUp(caughtUp));
  /**
   * The replicated state: the application's state machine, the sessions, and the invitations that
   * allow new nodes to join.
   */
  private readonly replicated: SessionMachine;
  /**
   * The address that the membership listed for each member when this process started. A member's
   * address in `--peers` is preferred only while the membership still lists this address.
   */
  private readonly firstAddresses = new Map<string, string>();
  /** The log that was created on entering the cluster, until the replica takes it over. */
  private newLog: LogStore | null = null;
  private tickTimer: Timer | null = null;
  private stopping = false;
  private stopped: Promise<void> | null = null;

  private constructor(
    private readonly options: NodeOptions,
    private readonly resources: NodeResources | null,
  ) {
    this.requestLog = new RateLimitedLog(options.logger, options.clock);
    this.machine = options.machine();
    this.replicated = new SessionMachine(this.machine);
    const role = options.role ?? options.group;
    this.process = new ServerProcess({
      ...options,
      advertise: options.advertise ?? ownAddress(options),
      addressesOf: (_, node) => this.dialAddresses(node),
      supersededReason: (name) =>
        this.replica === null ? undefined : supersededReason(this.replica.raft.membership, name),
      onMembership: (_, membership, previous) => this.membershipCommitted(membership, previous),
      onOtherIdentity: (...found) => this.recalls.recall(...found),
      onFatal: (error) => this.fatal(error),
      requireKnownState: (state) => this.replicated.requireKnown(state),
      targetLevel: () => this.bootstrapLevel,
    }, role);
    const { clock, logger, random, reads, electionTimeoutMs, growth } = options;
    const context: NodeContext = {
      clock: resources?.callClock ?? clock,
      hasStopped: () => resources?.isClosed === true,
      logger,
      caller: this.process.caller,
      replica: () => this.replica,
      addressOf: (id) => {
        const node = this.replica?.raft.membership.nodes[id];
        return node && this.dialAddresses(node)[0];
      },
    };
    const waitingFor = () => this.bootstrap.waitingFor;
    this.service = new GroupService({ ...context, random, waitingFor, reads });
    this.membership = new MemberService({
      ...context,
      rules: { electionTimeoutMs, takeoverMs: options.takeoverMs ?? limits.takeoverMs, growth },
      invitations: () => this.replicated.invitations,
      transferLeadership: () => this.process.startLeadershipTransfers(),
      examiner: options.examiner,
    });
    const afterMs = options.levelAfterMs;
    this.levels = new LevelService({ ...context, process: this.process, afterMs });
    this.bootstrap = this.newBootstrap(context, role);
    this.otherClusters = this.newOtherClusters(context);
    this.recalls = new RecallSender({
      replica: context.replica,
      guestCaller: this.process.guestCaller,
      self: () => ({ cluster: this.process.directory.cluster!, role, sender: options.name }),
      onConflict: (name, address) => this.otherClusters.foundAt(name, address),
    });
    this.peerListWarning = options.bootstrap === false ? null : new PeerListWarning({
      name: options.name,
      logger,
      otherPeers: () => this.bootstrap.otherPeers(),
      isJoinList: growth !== undefined,
    });
  }

  private newOtherClusters({ clock, logger, caller, replica }: NodeContext): OtherClusters {
    const { name, disk, holdsRestoredBackup, recalledFile } = this.options;
    return new OtherClusters({
      clock,
      logger,
      caller,
      replica,
      name,
      disk,
      directory: this.process.directory,
      holdsRestoredBackup,
      recalledFile,
      onFatal: (error) => this.fatal(error),
    });
  }

  private newBootstrap(context: NodeContext, role: string): Bootstrap {
    const { options } = this;
    const { directory } = this.process;
    return new Bootstrap({
      ...context,
      role,
      store: directory,
      becomeMember: (cluster) => {
        this.becomeMember(cluster);
        this.process.mux.dropOtherClusters(cluster);
      },
      self: () => ({ name: options.name, address: this.process.address }),
      peers: options.peers,
      growth: options.growth,
      bootstrap: options.bootstrap ?? (isThrowaway(options) || undefined),
      newClusterId: options.newIdentity,
      levelOf: (id) => this.process.levelOfPeer(id),
      stopped: () => this.stopping,
      onMembers: (nodes) => this.setPeerAddresses(nodes),
      onPeer: (id, address) => {
        if (id === directory.replicaId) return;
        // For a member, the membership's address stays first, because changing the first address
        // closes the connection. The new address is added as a fallback, because the member may
        // have moved. Only a leader can record a move, and electing a leader may require reaching
        // the member at its new address.
        const isMember = this.replica?.raft.membership.nodes[id] !== undefined;
        if (isMember) this.process.peers.addReportedAddress(id, address);
        else this.process.peers.setAddress(id, address);
      },
      onWaiting: options.onWaiting,
      refuseTakeover: options.takeoverError && (() => this.fatal(options.takeoverError)),
    });
  }

  /**
   * Opens the data directory, binds the port and starts the node. Bootstrapping or joining
   * continues in the background. A corrupt log is set aside if peers can rebuild it.
   */
  static start(options: NodeOptions): Node {
    requireNotRecalled(options.disk, options.name, options.recalledFile);
    const resources = options.isProcessShared
      ? null
      : new NodeResources(options.clock, options.sockets);
    let node: Node | undefined;
    try {
      node = new Node({ ...options, ...resources?.environment }, resources);
      if (node.process.directory.isMember()) node.openGroup();
      node.serve();
      return node;
    } catch (thrown) {
      resources?.close();
      if (node === undefined) throw thrown;
      node.process.abandon();
      const error = toTrilogError(thrown);
      if (error.code !== "corrupt" || !hasPeers(options)) throw error;
      options.logger.error(
        "the log is corrupt; setting it aside and rebuilding it from the peers",
        {
          reason: error.message,
        },
      );
      setDataAside(options);
      return Node.start(options);
    }
  }

  /** The bound address. */
  get address(): string {
    return this.process.bound;
  }

  /** Whether this empty node still listens for a recall before it bootstraps a cluster alone. */
  get isListening(): boolean {
    return this.bootstrap.isListening;
  }

  /**
   * The feature level chosen at bootstrap. The first leader writes it to the log, so that nodes
   * that join later get it too.
   */
  get bootstrapLevel(): number {
    return levelOf(this.process.directory.bootstrapRecord()?.membership ?? {});
  }

  /** The total number of requests that the state machine has recorded. */
  get requests(): number {
    return this.machine.requestsSeen ?? 0;
  }

  status(): NodeStatus {
    const { directory, address } = this.process;
    const { replicaId, cluster } = directory;
    const base = { name: this.options.name, replicaId, address, cluster };
    if (this.replica === null) return { ...base, ...EMPTY_STATUS };
    const status = this.replica.status();
    const nowMs = this.options.clock.monotonicMs();
    const leader = status.leader === null ? undefined : status.membership.nodes[status.leader];
    return {
      ...base,
      role: status.membership.learners.includes(status.id) ? "learner" : status.role,
      term: status.term,
      leader: leader?.name ?? null,
      leaderAddress: leader?.address ?? null,
      commit: status.commit,
      applied: status.applied,
      lastIndex: status.last.index,
      members: memberStatuses(status, this.process.host, nowMs),
      caughtUp: this.catchUp.status(nowMs),
    };
  }

  /**
   * Transfers leadership and stops. No acknowledged data is lost, even if the transfer fails. After a
   * fatal error, it releases what the node still holds.
   */
  stop(): Promise<void> {
    return this.stopped ??= this.shutDown();
  }

  private async shutDown(): Promise<void> {
    const hasFailed = this.stopping;
    if (hasFailed && this.resources === null) return;
    this.stopping = true;
    this.tickTimer?.cancel();
    try {
      const replicas = hasFailed ? [] : this.process.host.replicas();
      const checkpoints = new StopCheckpoints(replicas, this.options.clock, STOP_MS);
      if (!hasFailed) await this.process.transferLeaderships(STOP_MS);
      if (!checkpoints.isEmpty) await checkpoints.finish();
      await this.process.stop();
    } finally {
      await this.resources?.closeAndSettle();
    }
  }

  private serve(): void {
    const { rpc } = this.process;
    for (const [name, effect] of Object.entries(NODE_EFFECTS)) rpc.effects.set(name, effect);
    rpc.handle(HELLO_METHOD, (_, { caller }) => this.bootstrap.hello(caller), "peers");
    rpc.handle(PREPARE_METHOD, (params) => this.bootstrap.prepare(params), "peers");
    rpc.handle(
      JOIN_METHOD,
      (params) => this.membership.serveJoin(joinCodec.decode(params, "join request")),
      "peers",
    );
    rpc.handle(
      RECALL_METHOD,
      (params) => this.serveRecall(recallCodec.decode(params, "recall")),
      "peers",
    );
    rpc.handle(PROPOSE_METHOD, (params) => this.service.servePropose(params), "peers");
    const { reach } = this.options;
    rpc.handle(COMMANDS_METHOD, (params) => this.serveCommands(params), reach);
    rpc.handle(QUERIES_METHOD, (params) => this.serveQueries(params), reach);
    rpc.handle(MEMBER_METHOD, (params, call) => this.membership.serve(params, call), reach);
    rpc.handle(LEVEL_METHOD, (params) => this.levels.serve(params), reach);
    rpc.handle(STATUS_METHOD, () => nodeStatusCodec.encode(this.status()));
    this.process.listen();
    void this.otherClusters.checkListedPeers(
      this.bootstrap.otherPeers(),
      this.options.growth !== undefined,
    );
    void this.enterCluster();
    const mayRaiseLevel = () => this.replica?.level !== this.process.maxLevel;
    this.tickTimer = this.process.host.idleMode.every(100, mayRaiseLevel, () => this.tick());
  }

  private async serveRecall(recall: Recall): Promise<RecallResponse> {
    const { name, group, role = group, hasDerivedName } = this.options;
    const { directory } = this.process;
    const isMeant = recall.name === name || hasDerivedName === true;
    if (!isMeant || recall.role !== role || recall.cluster === directory.cluster) {
      return "ignored";
    }
    if (directory.isMember()) return await this.otherClusters.recalled(recall);
    this.bootstrap.recalled(recall);
    return "joining";
  }

  private async enterCluster(): Promise<void> {
    if (this.replica !== null) return;
    try {
      await this.bootstrap.run();
      if (this.stopping) this.newLog?.close();
      else this.openGroup();
    } catch (error) {
      this.fatal(error);
    }
  }

  /** Creates the log first, so that one write of the identity stores the cluster and lists it. */
  private becomeMember(cluster: string): void {
    const { directory } = this.process;
    const { disk, group } = this.options;
    const found = listGroups(disk);
    // Opening the log decides about used files, and those of unknown origin.
    if (this.stopping || !found.every((log) => this.isUnused(log))) {
      return directory.becomeMember(cluster);
    }
    // A log from before the membership may name a cluster that never took effect.
    for (const unused of found) disk.remove(unused.directory);
    const store = this.openStore(cluster, 1);
    try {
      directory.becomeMember(cluster, [{ number: 1, group }]);
    } catch (thrown) {
      store.close();
      throw thrown;
    }
    this.newLog = store;
  }

  private isUnused({ number, identity, fault }: GroupDirectory): boolean {
    if (identity === null) return fault === null;
    if (identity.replica !== this.process.directory.replicaId) return false;
    const store = unlessCorrupt(() => this.openStore(identity.cluster, number));
    store?.close();
    return store?.recovered.hardState.term === 0 && store.recovered.last.index === 0;
  }

  private openStore(cluster: string, number: number): LogStore {
    const { directory } = this.process;
    const { disk, group, segmentBytes, spareBytes, logger } = this.options;
    const bootstrapRecord = directory.bootstrapRecord();
    return openSegmentLog(disk, {
      identity: { cluster, group, replica: directory.replicaId },
      directory: groupDirectory(number),
      bootstrap: bootstrapRecord?.cluster === cluster
        ? withoutLevel(bootstrapRecord.membership)
        : NO_MEMBERS,
      segmentBytes,
      spareBytes,
      logger,
      hasDurableParent: directory.hasGroupsDirectory,
    });
  }

  /**
   * Opens the group's log. The log is created only once per identity. A log that is missing later
   * counts as corruption, because a new log would have forgotten votes and acknowledged entries.
   */
  private openLog(): LogStore {
    const { directory } = this.process;
    const { disk, group } = this.options;
    const { intact, lost, unlisted } = compareGroups(disk, directory.stored);
    if (lost.length > 0) throw lost[0].fault;
    const found = [...intact, ...unlisted][0];
    const number = found?.number ?? 1;
    const store = this.openStore(directory.cluster!, number);
    if (intact.length > 0 && directory.groups !== null) return store;
    const { hardState, last } = store.recovered;
    if (unlisted.length > 0 && hardState.term + last.index > 0) {
      store.close();
      throw corrupt(groupDirectory(number), 0, "the identity file does not name this log");
    }
    directory.setGroups([{ number, group }]);
    return store;
  }

  private openGroup(): void {
    const { options } = this;
    const store = this.newLog ?? this.openLog();
    this.newLog = null;
    const { memberships, baseMembership } = store.recovered;
    const { nodes, voters } = memberships[memberships.length - 1]?.membership ?? baseMembership;
    for (const node of Object.values(nodes)) this.firstAddresses.set(node.name, node.address);
    try {
      this.replica = this.process.host.open({
        group: options.group,
        machine: this.replicated,
        store,
        raft: raftOptions(options, options.lease),
        compaction: "previous",
        earlyCheckpoints: options.earlyCheckpoints,
        observer: this.observer(),
      });
    } catch (thrown) {
      // Windows cannot set a directory aside while its log is open.
      store.close();
      throw thrown;
    }
    this.replica.checkpoints.beforeStore = options.beforeCheckpoint;
    this.replica.checkpoints.isDeferred = options.defersCheckpoint;
    if (voters.join() === this.process.directory.replicaId) this.replica.step({ kind: "campaign" });
  }

  private caughtUp(caughtUp: CaughtUp): void {
    const { entries, from } = caughtUp;
    this.options.logger.info("caught up", { entries, from });
    this.options.onCaughtUp?.(caughtUp);
  }

  private observer(): ReplicaObserver {
    const { events: formatter, logger, clock, heartbeatMs } = this.options;
    if (formatter === undefined || !logger.enabled("info")) return this.catchUp;
    return new EventLog({ logger, clock, formatter, heartbeatMs, inner: this.catchUp });
  }

  private async serveCommands(params: Packable): Promise<Packable> {
    const { commands, deadlineMs } = commandsCodec.decode(params, "commands");
    this.logRequests(commands, this.options.events?.command);
    return this.encodeOutcomes(await this.service.commands(commands, deadlineMs));
  }

  private async serveQueries(params: Packable): Promise<Packable> {
    const { queries, stale, deadlineMs } = queriesCodec.decode(params, "questions");
    this.logRequests(queries, this.options.events?.query);
    return this.encodeOutcomes(await this.service.queries(queries, stale, deadlineMs));
  }

  /**
   * Encodes the outcomes for a client. If all are the same error, it is thrown as the error of the
   * call.
   */
  private encodeOutcomes(outcomes: readonly Outcome[]): Packable {
    const [first] = outcomes;
    if (first instanceof TrilogError && outcomes.every((outcome) => outcome === first)) throw first;
    return outcomesCodec.encode({ outcomes, requests: this.requests });
  }

  private logRequests(
    requests: readonly Uint8Array[],
    formatter: ((request: Uint8Array) => string) | undefined,
  ): void {
    if (formatter === undefined || requests.length === 0) return;
    const last = requests[requests.length - 1];
    this.requestLog.write(
      "requests received",
      () => ({ last: formatter(last) }),
      "",
      requests.length,
    );
  }

  /**
   * Returns the addresses at which to dial a member. The address from `--peers` comes first, unless
   * the member has moved since this process started. The other address is the fallback.
   */
  private dialAddresses(node: NodeInfo): readonly string[] {
    const configured = this.options.peers.find(({ name }) => name === node.name);
    // With `--join`, servers are named after their first address. Such a server may have moved, and
    // another server may now use that address, so only the membership's address is dialled.
    if (configured === undefined || this.options.growth !== undefined) return [node.address];
    const first = this.firstAddresses.get(node.name) ?? node.address;
    this.firstAddresses.set(node.name, first);
    const addresses = [configured.address, node.address];
    return node.address === first ? addresses : addresses.reverse();
  }

  /**
   * Sets the members' addresses, so that a learner can respond to members that are not yet in its
   * log or in `--peers`.
   */
  private setPeerAddresses(nodes: Membership["nodes"]): void {
    const { directory, peers } = this.process;
    for (const [id, node] of Object.entries(nodes)) {
      const [address, ...others] = this.dialAddresses(node);
      if (id !== directory.replicaId) peers.setAddress(id, address, others);
    }
  }

  /** Permanently refuses the identities that were removed from the membership. */
  private membershipCommitted(membership: Membership, previous: Membership): void {
    for (const id of Object.keys(previous.nodes)) {
      if (membership.nodes[id] !== undefined) continue;
      if (id !== this.process.directory.replicaId) this.process.supersede(id);
      else this.failAsSuperseded(supersededReason(membership, this.options.name));
    }
  }

  private failAsSuperseded(reason: string): void {
    this.fatal(new TrilogError("superseded", `Cannot run as ${this.options.name}: ${reason}`));
  }

  /** Runs periodic work: join requests, the feature level, and this node's own membership entry. */
  private tick(): void {
    const replica = this.replica;
    if (this.stopping || replica === null) return;
    raiseBeforeCommand(replica, this.bootstrapLevel);
    this.membership.tick();
    this.levels.tick();
    this.peerListWarning?.check(replica.raft.committedMembership);
    if (replica.raft.isRemoved) {
      const reason = "it was removed or replaced by another identity while it was down";
      return this.failAsSuperseded(reason);
    }
    const join = replica.isLeader ? this.membership.join.bind(this.membership) : undefined;
    void this.bootstrap.announce(replica.raft, join);
    this.bootstrap.locateMembers(replica.raft.leader !== null);
  }

  private fatal(thrown: unknown): void {
    const error = toTrilogError(thrown);
    if (this.stopping) return;
    this.stopping = true;
    this.tickTimer?.cancel();
    this.process.host.stop();
    const isNeededForQuorum = this.replica?.repair.canBeRebuilt === false;
    if (error.code === "corrupt" && hasPeers(this.options) && !isNeededForQuorum) {
      this.process.directory.close();
      try {
        setDataAside(this.options);
      } catch (thrown) {
        this.options.logger.error(
          "the corrupt log could not be set aside; this is retried at the next start",
          { reason: `${thrown}` },
        );
      }
    }
    this.options.onFatal(error);
  }
}

/** No cluster can know a random port, and a first trial on one machine should start at once. */
function isThrowaway({ listen, token, storedSigningKey }: NodeOptions): boolean {
  const { hostname, port } = parseAddress(listen);
  // A command that was given no token makes up a secret, and is recognised by its stored key.
  const lacksToken = token === "" || storedSigningKey !== undefined;
  return port === 0 || (lacksToken && isLoopbackHost(hostname));
}

function ownAddress(options: NodeOptions): string | undefined {
  return options.peers.find(({ name }) => name === options.name)?.address;
}

/** The status fields of a node that belongs to no cluster, whose role is reported as `blank`. */
const EMPTY_STATUS: Omit<NodeStatus, "name" | "replicaId" | "address" | "cluster"> = {
  role: "blank",
  term: 0,
  leader: null,
  leaderAddress: null,
  commit: 0,
  applied: 0,
  lastIndex: 0,
  members: [],
  caughtUp: null,
};

/** Returns the members sorted by name. Only the leader knows their lag. */
function memberStatuses(
  { membership, progress, last }: RaftStatus,
  host: Pick<ServerProcess["host"], "memberLastContactMs">,
  nowMs: number,
): NodeStatus["members"] {
  return Object.entries(membership.nodes).map(([id, { name, address }]) => {
    const memberProgress = progress.find((other) => other.id === id);
    const heardMs = memberProgress === undefined ? null : host.memberLastContactMs(memberProgress);
    return {
      name,
      replicaId: id,
      address,
      role: membership.voters.includes(id) ? "voter" as const : "learner" as const,
      // A new leader assumes that a member has no entries until that member has responded.
      lag: memberProgress === undefined || heardMs === null
        ? null
        : last.index - memberProgress.match,
      heardMs: heardMs === null ? null : Math.round(nowMs - heardMs),
    };
  }).sort((left, right) => left.name < right.name ? -1 : 1);
}

/** Whether there are peers from which a node with a corrupt log can be rebuilt. */
function hasPeers({ peers, growth, advertise }: NodeOptions): boolean {
  return growth === undefined
    ? peers.length > 1
    : peers.some(({ address }) => address !== advertise);
}

/** Sets the corrupt data aside for inspection, so that the node restarts empty. */
function setDataAside(options: NodeOptions): void {
  const { disk, name, newIdentity, group, role = group } = options;
  setAside(disk, { name, role, newReplicaId: newIdentity }).close();
}
