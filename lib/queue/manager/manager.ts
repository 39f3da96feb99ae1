/**
 * This module implements the manager role, which corresponds to a KRaft controller in Kafka. It
 * serves the managers' methods on top of a Raft node that replicates the cluster metadata.
 *
 * Every manager answers metadata requests and accepts changes to topics, which the node forwards to
 * the leader. Only the leader answers the requests that depend on its in-memory state, namely
 * broker heartbeats, broker registrations and the full cluster status. The other managers redirect
 * those requests to the leader. The in-memory state is empty when a leadership begins.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { ResponseThrottle } from "../../base/response_throttle.ts";
import { toTrilogError } from "../../base/errors.ts";
import {
  COORDINATOR_LEVEL,
  FIRST_LEVEL,
  levelTooLowError,
  MIN_REPLICAS_LEVEL,
  RESUMABLE_RESTORES_LEVEL,
} from "../../base/levels.ts";
import { isValidName, limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logger.ts";
import { every } from "../../base/periodic.ts";
import type { Call, RpcServer } from "../../consensus/net/rpc.ts";
import type { LevelService } from "../../consensus/node/level_service.ts";
import type { NodeStatus } from "../../consensus/node/protocol.ts";
import { serveDelegated } from "../access/delegation.ts";
import { declareLiveness, initialise, numberNodes, requireClusterId } from "../metadata/brokers.ts";
import type { Command } from "../metadata/command.ts";
import { addAssignedPartitions, createAssignedTopic } from "../metadata/replica_assignments.ts";
import {
  replicationFactorOf,
  requiredMinReplicas,
  setMinReplicas,
} from "../metadata/replication_factor.ts";
import { drain, removeBroker } from "../metadata/drains.ts";
import type { MetadataMachine } from "../metadata/machine.ts";
import { movePartition } from "../metadata/moves.ts";
import { recover, withNewEpochOffset } from "../metadata/recoveries.ts";
import { storeSilences } from "../metadata/silences.ts";
import { configureTopic, createConfiguredTopic, deletedTopics } from "../metadata/topic_options.ts";
import { alterTopic, createTopic, deleteTopic } from "../metadata/topics.ts";
import { brokerStatuses, brokersView, partitionStatuses, topicsView } from "../metadata/views.ts";
import * as protocol from "../protocol/mod.ts";
import { serve } from "../protocol/calls.ts";
import { Access, CLUSTER } from "../access/access.ts";
import type { CoordinatorAccess } from "../client/connection/coordinators.ts";
import { BrokerService } from "./broker_service.ts";
import { serveManagerChanges } from "./change_managers.ts";
import { DefaultRetention } from "./default_retention.ts";
import { type GatedContext, PermissionGate } from "./gate.ts";
import { serveLevel } from "./cluster_level.ts";
import { Leadership, type ManagerNode, type PermissionCheck, serveCommand } from "./leadership.ts";
import { Liveness, type LivenessSettings } from "./liveness.ts";
import { LevelOneGroups } from "../compat/manager/level_1_groups.ts";
import { RegistrationUses, serveRegistrations } from "../registrations/manager_service.ts";
import { serveRestores } from "./restore_service.ts";
import { ReplicaMover, type ReplicaMoveSettings } from "./replica_mover.ts";
import { UserService, type UserServiceOptions } from "./user_service.ts";
import { TopicDeletionGuard } from "./topic_deletion.ts";
import type { Marks } from "../../base/marks.ts";

export interface ManagerOptions {
  readonly node: ManagerNode;
  /** The state machine that `node` replicates. */
  readonly machine: MetadataMachine;
  readonly rpc: Pick<RpcServer, "handle" | "handler">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly marks?: Marks | undefined;
  readonly liveness: LivenessSettings;
  /**
   * The access control, which authenticates clients on this manager's port. The manager updates it
   * whenever a change to users is applied.
   */
  readonly access?: Access;
  /** The cluster token, from which the secret keys of users are derived. */
  readonly token?: string;
  readonly storedSigningKey?: UserServiceOptions["storedSigningKey"];
  /**
   * The maximum number of partitions that clients may create, across all topics. The default is
   * `limits.defaultPartitions`.
   */
  readonly maxPartitions?: number;
  /**
   * The settings for moving replicas automatically while this manager is the leader. By default
   * nothing is moved.
   */
  readonly maintenance?: ReplicaMoveSettings;
  /**
   * How long a group is kept after its last member has left. The default is 0, which means forever.
   */
  readonly groupRetentionMs?: number;
  /** The retention time for new topics while this manager leads. The default is 0 (no limit). */
  readonly defaultRetentionMs?: number;
  /** The service that raises the cluster's feature level. */
  readonly levels?: LevelService;
  /** The client for the coordinator partitions, which coordinate groups from feature level 2 on. */
  readonly homes?: CoordinatorAccess;
}

type Named = { readonly name: string };
type ResizedTopic = Named & { readonly partitions: number | null };
type NewTopic = protocol.RequestOf<typeof protocol.createTopicMethod>;

/** A metadata response with at most this many partitions is cheap, and is not throttled. */
const MAX_CHEAP_PARTITIONS = 64;
const INITIALISE_INTERVAL_MS = 25;
const NO_REPLICA_MOVES: ReplicaMoveSettings = { replaceAfterMs: Infinity, rebalancing: "off" };

export class Manager {
  readonly leadership: Leadership;
  private readonly liveness: Liveness;
  private readonly gate: PermissionGate;
  private readonly brokers: BrokerService;
  private readonly groups: LevelOneGroups;
  private readonly maintenance: ReplicaMover;
  private readonly users: UserService;
  private readonly registrationUses: RegistrationUses;
  private readonly defaultRetention: DefaultRetention;
  private readonly deletionGuard: TopicDeletionGuard | null;
  private readonly checkTimer: Timer;
  private readonly initialiseTimer: Timer;
  private readonly responseThrottle: ResponseThrottle;

  constructor(private readonly options: ManagerOptions) {
    const { machine, clock, logger, rpc } = options;
    const responseThrottle = this.responseThrottle = new ResponseThrottle(clock);
    this.liveness = new Liveness(options.liveness);
    this.leadership = new Leadership(options.node, clock, logger);
    this.leadership.onChange(() => this.liveness.reset());
    const context = { machine, clock, logger, marks: options.marks, leadership: this.leadership };
    const access = options.access ?? new Access(true);
    const { maxPartitions = limits.defaultPartitions, groupRetentionMs = 0 } = options;
    const gate = this.gate = new PermissionGate({ ...context, access, maxPartitions });
    const gatedContext = { ...context, rpc, gate };
    this.users = new UserService({
      ...gatedContext,
      access,
      token: options.token ?? "",
      storedSigningKey: options.storedSigningKey,
    });
    this.brokers = new BrokerService({ ...context, liveness: this.liveness });
    const coordinatorPartitions = options.homes ?? null;
    this.deletionGuard = coordinatorPartitions &&
      new TopicDeletionGuard(coordinatorPartitions, clock, logger);
    this.groups = new LevelOneGroups(
      { ...gatedContext, groupRetentionMs, homes: coordinatorPartitions },
      responseThrottle,
    );
    this.maintenance = new ReplicaMover({
      ...context,
      settings: options.maintenance ?? NO_REPLICA_MOVES,
      sizeOf: (raftGroupId) => this.brokers.heartbeats.led(raftGroupId)?.sizeBytes ?? 0,
    });
    this.registrationUses = new RegistrationUses(context);
    this.defaultRetention = new DefaultRetention(context, options.defaultRetentionMs ?? 0);
    this.serveAll(gatedContext);
    this.checkTimer = every(clock, this.liveness.checkIntervalMs, () => {
      const { term } = this.leadership;
      if (term !== null) this.checkCluster(term);
    });
    // This timer is fast because the first brokers of a new cluster cannot register until the
    // cluster has an id.
    this.initialiseTimer = every(clock, INITIALISE_INTERVAL_MS, () => {
      const { term } = this.leadership;
      if (machine.state.clusterId !== "") this.initialiseTimer.cancel();
      else if (term !== null) this.initialiseCluster(term);
    });
  }

  /**
   * Stops the manager's timers and services. The caller remains responsible for stopping the node.
   */
  stop(): void {
    this.checkTimer.cancel();
    this.initialiseTimer.cancel();
    this.brokers.stop();
    this.groups.stop();
    this.users.stop();
    this.gate.stop();
    this.registrationUses.stop();
  }

  /** Returns the cluster metadata for clients. */
  async metadata(
    request: protocol.MetadataRequest,
    call?: Call,
  ): Promise<protocol.ClusterMetadata> {
    await this.leadership.barrier(call, request.consistency);
    // A topic that is created right after a restart must get the default of the new flag.
    const change = request.consistency === "stale" ? null : this.defaultRetention.publish();
    if (change !== null) await change.catch(() => {});
    if (this.partitionsOf(request.topics) > MAX_CHEAP_PARTITIONS) {
      await this.responseThrottle.acquire(call);
    }
    const { state } = this.options.machine;
    const { leader, members } = this.options.node.status();
    return {
      clusterId: requireClusterId(state, "read metadata"),
      version: state.version,
      topics: topicsView(state, request.topics),
      brokers: brokersView(state),
      managers: currentMembers(members).map(({ name, replicaId, address }) => ({
        id: name,
        replicaId,
        address,
        leader: name === leader,
      })),
      defaultRetentionMs: state.defaultRetentionMs,
      replicationFactor: replicationFactorOf(state),
    };
  }

  /** Returns the number of partitions of the given topics, or of all topics if `topics` is null. */
  private partitionsOf(topics: readonly string[] | null): number {
    const { state } = this.options.machine;
    const countOf = (name: string) => state.topics.get(name)?.partitions.length ?? 0;
    return topics?.reduce((sum, name) => sum + countOf(name), 0) ?? state.partitionCount;
  }

  /** Returns the cluster metadata, unless the client already has the current version. */
  private async update(
    request: protocol.MetadataUpdateRequest,
    call: Call,
  ): Promise<protocol.MetadataUpdate> {
    const { topics, consistency, knownVersion } = request;
    await this.leadership.barrier(call, consistency);
    if (this.options.machine.state.version <= knownVersion) return { metadata: null };
    return { metadata: await this.metadata({ topics, consistency: "stale" }, call) };
  }

  /** Returns the cluster status for operators. It is complete only on the leader. */
  async status(consistency: protocol.Consistency, call?: Call): Promise<protocol.ClusterStatus> {
    // If this manager has not joined a cluster, the barrier fails with an error that explains what
    // the manager is waiting for.
    const hasJoined = this.options.node.replica !== null;
    if (consistency === "linearizable" && hasJoined) this.leadership.require("read cluster status");
    await this.leadership.barrier(call, consistency);
    await this.responseThrottle.acquire(call);
    const { machine: { state }, clock } = this.options;
    const node = this.options.node.status();
    // A manager is shown as a voter only once its promotion is committed. Operators shut down an
    // old manager as soon as the status shows the remaining managers as voters.
    const pending = this.options.node.replica?.raft?.pendingVoters ?? [];
    const members = currentMembers(node.members).map((member) =>
      pending.includes(member.replicaId) ? { ...member, role: "learner" as const } : member
    );
    const { heartbeats } = this.brokers;
    const leaderState = {
      unresponsiveMs: (replicaId: string) => {
        const heardMs = this.liveness.lastHeartbeatMs(replicaId);
        return heardMs === null ? null : Math.max(0, Math.round(clock.monotonicMs() - heardMs));
      },
      commitMs: (replicaId: string) => heartbeats.commitMs(replicaId),
      led: (raftGroupId: string) => heartbeats.led(raftGroupId),
      repairing: () => heartbeats.repairing(),
      leaders: () => heartbeats.leaders(),
    };
    return {
      clusterId: requireClusterId(state, "read cluster status"),
      version: state.version,
      term: node.term,
      managers: members.map((member) => managerStatus(member, node.leader)),
      brokers: brokerStatuses(state, leaderState),
      partitions: partitionStatuses(state, leaderState),
      tombstones: state.tombstones.size,
      heartbeatIntervalMs: this.liveness.settings.intervalMs,
      closedTopics: [...state.restoredTopics.values()].filter(({ isOpen }) => !isOpen).length,
    };
  }

  private serveCommand<Fields, Reply>(
    method: protocol.CommandMethod<Fields, Reply>,
    command: Command<Fields, Reply>,
    check: PermissionCheck<Fields & protocol.WithRequestId>,
  ): void {
    serveCommand(this.options.rpc, this.leadership, method, command, check);
  }

  private async prepareDeletion({ name, requestId }: Named & protocol.WithRequestId, call: Call) {
    const { machine, access } = this.options;
    if (this.deletionGuard === null) return;
    // A follower forwards the command, and may not know the topic yet.
    await this.leadership.barrier(call);
    const { requests, topics, restoredTopics } = machine.state;
    if (requests.has(requestId) || !topics.has(name)) return;
    if (!topics.has(protocol.COORDINATOR_TOPIC)) return;
    // No letter can be read from the topic of an unfinished restore, and the backup has its jobs.
    if (restoredTopics.get(name)?.isOpen === false) return;
    await this.deletionGuard.awaitDeadLetters({
      topic: name,
      timeoutMs: call.deadlineMs,
      mayConsume: (topic) => access?.allows(call.principal, "consume", topic) ?? true,
    });
  }

  private serveAll(context: GatedContext): void {
    const { rpc, machine, leadership, gate } = context;
    const { brokers, options: { levels } } = this;
    serve(rpc, protocol.metadataMethod, (request, call) => this.metadata(request, call));
    serve(rpc, protocol.metadataUpdateMethod, (request, call) => this.update(request, call));
    serve(
      rpc,
      protocol.clusterStatusMethod,
      (request, call) => this.status(request.consistency, call),
    );
    this.serveTopics(context);
    serve(rpc, protocol.historyMethod, ({ afterMs }) => {
      const { list } = machine.state.history;
      const first = list.findIndex(({ timeMs }) => timeMs > afterMs);
      return { moments: first < 0 ? [] : list.slice(first) };
    });
    this.serveCommand(protocol.movePartitionMethod, movePartition, gate.cluster);
    this.serveCommand(protocol.drainBrokerMethod, drain, gate.cluster);
    this.serveCommand(protocol.removeBrokerMethod, removeBroker, gate.cluster);
    serve(rpc, protocol.recoverPartitionMethod, async (request, call) => {
      await leadership.awaitCurrentUsers(call);
      gate.cluster(request, call);
      const { requestId, ...fields } = withNewEpochOffset(machine.state, request);
      return await leadership.run(recover, fields, requestId, call);
    });
    serve(rpc, protocol.nodeNumbersMethod, (_, call) => {
      return leadership.run(numberNodes, {}, "", call);
    }, "peers");
    serve(rpc, protocol.rebalanceMethod, async (_, call) => {
      leadership.require("rebalance");
      await leadership.barrier(call);
      gate.cluster(null, call);
      leadership.require("rebalance");
      return this.maintenance.rebalance(leadership.term!);
    });
    serveRegistrations(rpc, machine, leadership, gate, this.registrationUses);
    serveManagerChanges(context);
    serveRestores(context);
    serve(rpc, protocol.createStoreMethod, (_, call) => this.createStore(call));
    if (levels !== undefined) serveLevel(context, levels);
    serveDelegated(this.options.rpc, gate.access, (call) => leadership.barrier(call));
    serve(rpc, protocol.registerBrokerMethod, (request) => brokers.register(request), "peers");
    serve(rpc, protocol.heartbeatBrokerMethod, brokers.heartbeat.bind(brokers), "peers");
  }

  private serveTopics({ rpc, machine, leadership, gate }: GatedContext): void {
    const canAdministerTopic: PermissionCheck<Named> = ({ name }, call) => {
      gate.require(call, "admin", name);
      // An earlier release allowed users to create a topic with the reserved name, and they must be
      // able to delete that topic.
      const isUserTopic = leadership.level < COORDINATOR_LEVEL &&
        machine.state.topics.has(name);
      if (name === protocol.COORDINATOR_TOPIC && !isUserTopic) throw protocol.internalTopicError();
    };
    const canCreateTopic: PermissionCheck<NewTopic> = (request, call) => {
      canAdministerTopic(request, call);
      // A retry skips the capacity check, because the first attempt may have used up the remaining
      // capacity.
      if (machine.state.requests.has(request.requestId)) return;
      // Below feature level 3, a restore creates its topics with these methods, and its backup may
      // contain a topic with a reserved name.
      const isReserved = leadership.level >= RESUMABLE_RESTORES_LEVEL &&
        protocol.isReservedTopic(request.name);
      if (isReserved && !machine.state.topics.has(request.name)) {
        throw protocol.reservedTopicError(request.name);
      }
      // Programs that create a topic only if it is missing rely on `topic_exists`.
      const added = machine.state.topics.has(request.name) ? 0 : request.partitions;
      gate.requirePartitionCapacity(request.name, added);
    };
    const canAlterTopic: PermissionCheck<ResizedTopic> = (request, call) => {
      canAdministerTopic(request, call);
      const added = (request.partitions ?? 0) - this.partitionsOf([request.name]);
      gate.requirePartitionCapacity(request.name, added);
    };
    this.serveCommand(protocol.createTopicMethod, createTopic, canCreateTopic);
    this.serveCommand(protocol.createConfiguredTopicMethod, createConfiguredTopic, canCreateTopic);
    this.serveCommand(protocol.createAssignedTopicMethod, createAssignedTopic, canCreateTopic);
    this.serveCommand(protocol.alterTopicMethod, alterTopic, canAlterTopic);
    this.serveCommand(protocol.addAssignedPartitionsMethod, addAssignedPartitions, canAlterTopic);
    this.serveCommand(protocol.configureTopicMethod, configureTopic, canAdministerTopic);
    this.serveCommand(protocol.deleteTopicMethod, deleteTopic, async (request, call) => {
      canAdministerTopic(request, call);
      await this.prepareDeletion(request, call);
      // The caller may have lost its permission during the wait.
      canAdministerTopic(request, call);
    });
    serve(rpc, protocol.topicOptionsMethod, async ({ consistency }, call) => {
      await leadership.barrier(call, consistency);
      const { state } = machine;
      const topics = [...state.topicOptions.keys()].sort();
      return {
        topics: topics.map((topic) => ({ topic, options: state.topicOptions.get(topic)! })),
        deleted: deletedTopics(state, leadership.logTimeMs()),
      };
    });
    serve(rpc, protocol.createCoordinatorTopicMethod, async ({ topics }, call) => {
      await leadership.awaitCurrentUsers(call);
      for (const topic of topics.length > 0 ? topics : [CLUSTER]) {
        // The permission to produce is also sufficient, because the coordinator partitions store
        // the schedules that produce messages to a topic.
        if (topic !== CLUSTER && gate.allows(call, "produce", topic)) continue;
        gate.require(call, "consume", topic);
      }
      await this.createCoordinatorTopic(call);
      return {};
    });
  }

  /**
   * Creates the internal topic with the coordinator partitions when groups are used for the first
   * time.
   */
  private async createCoordinatorTopic(call: Call): Promise<void> {
    const { leadership } = this;
    await leadership.barrier(call);
    requireClusterId(this.options.machine.state, "create the internal topic");
    // Brokers of the first release would treat coordinator partitions as ordinary partitions.
    if (leadership.level < COORDINATOR_LEVEL) {
      const action = "use work groups or transactions";
      throw levelTooLowError(action, COORDINATOR_LEVEL, leadership.level);
    }
    if (this.options.machine.state.topics.has(protocol.COORDINATOR_TOPIC)) return;
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const topic = {
      name: protocol.COORDINATOR_TOPIC,
      partitions: protocol.COORDINATOR_PARTITIONS,
      settings,
    };
    try {
      await leadership.run(createTopic, topic);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "topic_exists") throw thrown;
    }
  }

  /** Adds the store's partition to the internal topic, unless it exists. */
  private async createStore(call: Call): Promise<Record<string, never>> {
    const { leadership, options: { access, machine } } = this;
    await leadership.barrier(call);
    access?.authorizeAnyKey(call.principal);
    const { since, act } = protocol.STORE_FEATURE;
    // A new cluster has its final feature level only once it has an id.
    requireClusterId(machine.state, act);
    if (leadership.level < since) throw levelTooLowError(act, since, leadership.level);
    await this.createCoordinatorTopic(call);
    const [name, partitions] = [protocol.COORDINATOR_TOPIC, protocol.STORE_PARTITION + 1];
    if (machine.state.topics.get(name)?.partitions.length !== partitions) {
      await leadership.run(alterTopic, {
        name,
        partitions,
        retentionBytes: null,
        retentionMs: null,
      });
    }
    return {};
  }

  /**
   * Sets the cluster id if there is none yet, and keeps the minimum replication factor up to date.
   */
  private initialiseCluster(term: number): void {
    const { machine: { state }, node } = this.options;
    const { cluster, members } = node.status();
    const voters = members.filter(({ role }) => role === "voter").length;
    const minimum = requiredMinReplicas(state, voters);
    const { level } = this.leadership;
    if (level < (node.bootstrapLevel ?? FIRST_LEVEL)) return;
    const retentionSet = this.defaultRetention.publish();
    if (retentionSet !== null) this.inBackground("set the default retention time", retentionSet);
    const minimumSet = level >= MIN_REPLICAS_LEVEL && minimum !== state.minReplicas
      ? this.leadership.run(setMinReplicas, { term, minimum })
      : Promise.resolve();
    if (state.clusterId === "" && cluster !== null) {
      // The cluster id is set after the minimum replication factor. As soon as the id exists,
      // brokers can register and topics can be created.
      const initialised = minimumSet.then(() =>
        this.leadership.run(initialise, { clusterId: cluster })
      );
      this.inBackground("set the cluster id", initialised);
    } else this.inBackground("set the minimum replication factor", minimumSet);
  }

  /** Performs the leader's periodic tasks. */
  private checkCluster(term: number): void {
    const { machine: { state }, clock } = this.options;
    this.initialiseCluster(term);
    const brokers = state.sortedBrokers();
    const nowMs = clock.monotonicMs();
    const declarations = this.liveness.check(brokers, nowMs, state.silences);
    const silences = this.liveness.silencesToStore(brokers, nowMs, state.silences);
    if (silences.length > 0) {
      this.inBackground(
        "store the brokers' missed heartbeats",
        this.leadership.run(storeSilences, { term, silences }),
      );
    }
    if (declarations.dead.length + declarations.alive.length > 0) {
      if (declarations.dead.length > 0) this.options.marks?.reach("broker_declared_dead");
      this.options.logger.info("declaring brokers dead or alive", {
        dead: declarations.dead.join(","),
        alive: declarations.alive.join(","),
      });
      this.inBackground(
        "declare brokers dead or alive",
        this.leadership.run(declareLiveness, { term, ...declarations }),
      );
    }
    this.brokers.reportChanges();
    this.maintenance.check(term);
  }

  /** Logs the failure of a background task. The next periodic check starts the task again. */
  private inBackground(action: string, work: Promise<unknown>): void {
    work.catch((thrown) => {
      this.options.logger.debug(`cannot ${action}`, { reason: toTrilogError(thrown).message });
    });
  }
}

/**
 * Returns the members of the managers' Raft group, except members that are being replaced. A member
 * that is being replaced has a temporary name, which is not a valid server name.
 */
function currentMembers(members: NodeStatus["members"]): NodeStatus["members"] {
  return members.filter(({ name }) => isValidName(name));
}

function managerStatus(
  member: NodeStatus["members"][number],
  leader: string | null,
): protocol.ManagerStatus {
  const { name, replicaId, address, role, lag, heardMs } = member;
  return {
    id: name,
    replicaId,
    address,
    role: name === leader ? "leader" : role === "learner" ? "learner" : "follower",
    behind: lag,
    lastHeardMs: heardMs,
  };
}
