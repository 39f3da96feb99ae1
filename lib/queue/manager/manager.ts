/**
 * The manager role: the methods of the managers on top of a node that replicates the metadata.
 *
 * Every manager answers metadata and takes changes of topics, which reach the leader by
 * themselves. What depends on the leader's memory (heartbeats, registrations of brokers, the status
 * of the whole cluster) is answered by the leader alone; the others name it. That memory is empty
 * when a leadership begins.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { CostlyAnswers } from "../../base/costly_answers.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL } from "../../base/levels.ts";
import { isValidName, limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logger.ts";
import { every } from "../../base/periodic.ts";
import type { Call, RpcServer } from "../../consensus/net/rpc.ts";
import type { LevelService } from "../../consensus/node/level_service.ts";
import type { NodeStatus } from "../../consensus/node/protocol.ts";
import { serveDelegated } from "../access/delegation.ts";
import { declare, foundedCluster, initialise, numberNodes } from "../metadata/brokers.ts";
import type { Command } from "../metadata/command.ts";
import { fewestCopies, setFewestCopies } from "../metadata/copies.ts";
import { drain, removeBroker } from "../metadata/drains.ts";
import { GroupCoordinator } from "../members/group_coordinator.ts";
import { KafkaGroupCoordinator } from "../members/kafka_group_coordinator.ts";
import type { MetadataMachine } from "../metadata/machine.ts";
import { place } from "../metadata/moves.ts";
import { aboveAllSeen, recover } from "../metadata/recoveries.ts";
import { keepSilences } from "../metadata/silences.ts";
import { configureTopic, createConfiguredTopic, deletedTopics } from "../metadata/topic_options.ts";
import { alterTopic, createTopic, deleteTopic } from "../metadata/topics.ts";
import { brokerStatuses, brokersView, partitionStatuses, topicsView } from "../metadata/views.ts";
import * as protocol from "../protocol/mod.ts";
import { serve } from "../protocol/calls.ts";
import { Access, CLUSTER } from "../access/access.ts";
import type { HomesAccess } from "../client/homes.ts";
import { BrokerService } from "./broker_service.ts";
import { serveManagerChanges } from "./change_managers.ts";
import { Gate, type GatedContext } from "./gate.ts";
import { serveLevel } from "./cluster_level.ts";
import { type Check, Leadership, type ManagerNode, serveCommand } from "./leadership.ts";
import { Liveness, type LivenessSettings } from "./liveness.ts";
import { MovedGroups } from "./moved_groups.ts";
import { RegistrationUses, serveRegistrations } from "./registration_service.ts";
import { serveRestores } from "./restore_service.ts";
import { UpkeepService, type UpkeepSettings } from "./upkeep_service.ts";
import { UserService } from "./user_service.ts";

export interface ManagerOptions {
  readonly node: ManagerNode;
  /** The machine that `node` replicates. */
  readonly machine: MetadataMachine;
  readonly rpc: Pick<RpcServer, "handle" | "handler">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly liveness: LivenessSettings;
  /** Where this manager keeps the users that it has applied: its port admits clients by them. */
  readonly access?: Access;
  /** Partitions that clients may make, of all topics; `limits.usualPartitions` by default. */
  readonly maxPartitions?: number;
  /** What this manager moves by itself while it leads; nothing by default. */
  readonly upkeep?: UpkeepSettings;
  /** Time after a group's last member left when the group is deleted; 0, the default: never. */
  readonly groupRetentionMs?: number;
  /** Looks after the cluster's level. */
  readonly levels?: LevelService;
  /** The way to the homes of groups, which coordinate these from level 2 on. */
  readonly homes?: HomesAccess;
}

type Named = { readonly name: string };
type NewTopic = protocol.RequestOf<typeof protocol.createTopicMethod>;

/** The metadata of so many partitions take no time worth mentioning. */
const FEW_PARTITIONS = 64;
const NAMING_MS = 25;
const NO_UPKEEP: UpkeepSettings = { replaceAfterMs: Infinity, rebalancing: "off" };

export class Manager {
  readonly leadership: Leadership;
  private readonly liveness: Liveness;
  private readonly brokers: BrokerService;
  private readonly groups: GroupCoordinator;
  private readonly kafkaGroups: KafkaGroupCoordinator;
  private readonly upkeep: UpkeepService;
  private readonly users: UserService;
  private readonly registrationUses: RegistrationUses;
  private readonly looks: Timer;
  private readonly naming: Timer;
  private readonly costly: CostlyAnswers;

  constructor(private readonly options: ManagerOptions) {
    const { machine, clock, logger, rpc } = options;
    const costly = this.costly = new CostlyAnswers(clock);
    this.liveness = new Liveness(options.liveness);
    this.leadership = new Leadership(options.node, clock);
    this.leadership.onChange(() => this.liveness.reset());
    const context = { machine, clock, logger, leadership: this.leadership };
    const access = options.access ?? new Access(true);
    const { maxPartitions = limits.usualPartitions, groupRetentionMs = 0 } = options;
    const gate = new Gate({ ...context, access, maxPartitions });
    const gated = { ...context, rpc, gate };
    this.users = new UserService({ ...gated, access });
    this.brokers = new BrokerService({ ...context, liveness: this.liveness });
    // Members that begin to consume do not wait for all that look at the cluster.
    const costlyGroups = new CostlyAnswers(clock);
    const moved = new MovedGroups({ ...gated, groupRetentionMs, homes: options.homes ?? null });
    const ofGroups = moved.newContext();
    this.kafkaGroups = new KafkaGroupCoordinator({ ...ofGroups, costly: costlyGroups });
    this.groups = new GroupCoordinator({
      ...ofGroups,
      requireConsume: (call, topic) => gate.require(call, "consume", topic),
      mayConsume: (call, topic) => gate.allows(call, "consume", topic),
      costly,
      groupRetentionMs: () => groupRetentionMs,
      kafkaMembers: this.kafkaGroups.liveness,
    });
    this.upkeep = new UpkeepService({
      ...context,
      settings: options.upkeep ?? NO_UPKEEP,
      sizeOf: (groupId) => this.brokers.heartbeats.led(groupId)?.sizeBytes ?? 0,
    });
    this.registrationUses = new RegistrationUses(context);
    this.serveAll(gated);
    this.looks = every(clock, this.liveness.judgeIntervalMs, () => {
      const { term } = this.leadership;
      if (term !== null) this.lookAfterCluster(term);
    });
    // A new cluster's first brokers wait for its name.
    this.naming = every(clock, NAMING_MS, () => {
      const { term } = this.leadership;
      if (machine.state.clusterId !== "") this.naming.cancel();
      else if (term !== null) this.nameCluster(term);
    });
  }

  /** Ends the leader's duties; the node is its owner's. */
  stop(): void {
    this.looks.cancel();
    this.naming.cancel();
    this.brokers.stop();
    this.groups.stop();
    this.users.stop();
    this.registrationUses.stop();
    this.kafkaGroups.stop();
  }

  /** The cluster as clients see it. */
  async metadata(
    request: protocol.MetadataRequest,
    call?: Call,
  ): Promise<protocol.ClusterMetadata> {
    await this.leadership.barrier(call, request.consistency);
    if (this.partitionsOf(request.topics) > FEW_PARTITIONS) await this.costly.turn(call);
    const { state } = this.options.machine;
    const { leader, members } = this.options.node.status();
    return {
      clusterId: foundedCluster(state, "read metadata"),
      version: state.version,
      topics: topicsView(state, request.topics),
      brokers: brokersView(state),
      managers: currentMembers(members).map(({ name, replicaId, address }) => ({
        id: name,
        replicaId,
        address,
        leader: name === leader,
      })),
    };
  }

  /** How many partitions these topics have, or all. */
  private partitionsOf(topics: readonly string[] | null): number {
    const { state } = this.options.machine;
    const countOf = (name: string) => state.topics.get(name)?.partitions.length ?? 0;
    return topics?.reduce((sum, name) => sum + countOf(name), 0) ?? state.partitionCount;
  }

  /** The same, unless the client has it already. */
  private async update(
    request: protocol.MetadataUpdateRequest,
    call: Call,
  ): Promise<protocol.MetadataUpdate> {
    const { topics, consistency, knownVersion } = request;
    await this.leadership.barrier(call, consistency);
    if (this.options.machine.state.version <= knownVersion) return { metadata: null };
    return { metadata: await this.metadata({ topics, consistency: "stale" }, call) };
  }

  /** The cluster as its operator sees it; complete on the leader only. */
  async status(consistency: protocol.Consistency, call?: Call): Promise<protocol.ClusterStatus> {
    // Without a cluster the barrier fails, with what this manager waits for.
    const hasJoined = this.options.node.replica !== null;
    if (consistency === "linearizable" && hasJoined) this.leadership.require("read cluster status");
    await this.leadership.barrier(call, consistency);
    await this.costly.turn(call);
    const { machine: { state }, clock } = this.options;
    const node = this.options.node.status();
    // Operators retire a server when the others vote, so a vote counts only once it is committed.
    const pending = this.options.node.replica?.raft?.pendingVoters ?? [];
    const members = currentMembers(node.members).map((member) =>
      pending.includes(member.replicaId) ? { ...member, role: "learner" as const } : member
    );
    const { heartbeats } = this.brokers;
    const memory = {
      silentMs: (replicaId: string) => {
        const heardMs = this.liveness.lastHeardMs(replicaId);
        return heardMs === null ? null : Math.max(0, Math.round(clock.monotonicMs() - heardMs));
      },
      commitMs: (replicaId: string) => heartbeats.commitMs(replicaId),
      led: (groupId: string) => heartbeats.led(groupId),
      repairing: () => heartbeats.repairing(),
      leaders: () => heartbeats.leaders(),
    };
    return {
      clusterId: foundedCluster(state, "read cluster status"),
      version: state.version,
      term: node.term,
      managers: members.map((member) => managerStatus(member, node.leader)),
      brokers: brokerStatuses(state, memory),
      partitions: partitionStatuses(state, memory),
      tombstones: state.tombstones.size,
      heartbeatIntervalMs: this.liveness.settings.intervalMs,
      closedTopics: [...state.restoredTopics.values()].filter(({ isOpen }) => !isOpen).length,
    };
  }

  private serveCommand<Fields, Answer>(
    method: protocol.CommandMethod<Fields, Answer>,
    command: Command<Fields, Answer>,
    check: Check<Fields & protocol.Identified>,
  ): void {
    serveCommand(this.options.rpc, this.leadership, method, command, check);
  }

  private serveAll(context: GatedContext): void {
    const { rpc, machine, leadership, gate } = context;
    const { brokers, options: { levels } } = this;
    serve(rpc, protocol.metadataMethod, (request, call) => this.metadata(request, call));
    serve(rpc, protocol.metadataUpdateMethod, (request, call) => this.update(request, call));
    serve(rpc, protocol.clusterStatusMethod, (ask, call) => this.status(ask.consistency, call));
    this.serveTopics(context);
    serve(rpc, protocol.historyMethod, ({ afterMs }) => {
      const { list } = machine.state.history;
      const first = list.findIndex(({ timeMs }) => timeMs > afterMs);
      return { moments: first < 0 ? [] : list.slice(first) };
    });
    this.serveCommand(protocol.movePartitionMethod, place, gate.cluster);
    this.serveCommand(protocol.drainBrokerMethod, drain, gate.cluster);
    this.serveCommand(protocol.removeBrokerMethod, removeBroker, gate.cluster);
    serve(rpc, protocol.recoverPartitionMethod, async (request, call) => {
      await leadership.rightsKnown(call);
      gate.cluster(request, call);
      const { requestId, ...fields } = aboveAllSeen(machine.state, request);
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
      return this.upkeep.rebalance(leadership.term!);
    });
    serveRegistrations(rpc, machine, leadership, gate, this.registrationUses);
    serveManagerChanges(context);
    serveRestores(context);
    if (levels !== undefined) serveLevel(context, levels);
    serveDelegated(this.options.rpc);
    serve(rpc, protocol.registerBrokerMethod, (request) => brokers.register(request), "peers");
    serve(rpc, protocol.heartbeatBrokerMethod, brokers.heartbeat.bind(brokers), "peers");
  }

  private serveTopics({ rpc, machine, leadership, gate }: GatedContext): void {
    const ownTopic: Check<Named> = ({ name }, call) => {
      gate.require(call, "admin", name);
      // An earlier release let users take the name. They must be able to delete such a topic.
      const isUserTopic = leadership.level < protocol.HOMES_SINCE && machine.state.topics.has(name);
      if (name === protocol.HOMES_TOPIC && !isUserTopic) throw isInternal();
    };
    const withRoom: Check<NewTopic> = (request, call) => {
      ownTopic(request, call);
      // A repeat takes no room: that of the first one may have been the last.
      if (machine.state.requests.has(request.requestId)) return;
      gate.requireRoom(request.name, request.partitions);
    };
    this.serveCommand(protocol.createTopicMethod, createTopic, withRoom);
    this.serveCommand(protocol.createConfiguredTopicMethod, createConfiguredTopic, withRoom);
    this.serveCommand(protocol.alterTopicMethod, alterTopic, (request, call) => {
      ownTopic(request, call);
      gate.requireRoom(request.name, (request.partitions ?? 0) - this.partitionsOf([request.name]));
    });
    this.serveCommand(protocol.configureTopicMethod, configureTopic, ownTopic);
    this.serveCommand(protocol.deleteTopicMethod, deleteTopic, ownTopic);
    serve(rpc, protocol.topicOptionsMethod, async ({ consistency }, call) => {
      await leadership.barrier(call, consistency);
      const { state } = machine;
      const topics = [...state.topicOptions.keys()].sort();
      return {
        topics: topics.map((topic) => ({ topic, options: state.topicOptions.get(topic)! })),
        deleted: deletedTopics(state, leadership.stampMs()),
      };
    });
    serve(rpc, protocol.openHomesMethod, async ({ topics }, call) => {
      await leadership.rightsKnown(call);
      for (const topic of topics.length > 0 ? topics : [CLUSTER]) {
        gate.require(call, "consume", topic);
      }
      await this.openHomes(call);
      return {};
    });
  }

  /** Groups are used for the first time: their homes are made like a topic. */
  private async openHomes(call: Call): Promise<void> {
    const { leadership } = this;
    await leadership.barrier(call);
    // Older brokers would take the homes of groups for partitions.
    if (leadership.level < protocol.HOMES_SINCE) throw tooLow();
    if (this.options.machine.state.topics.has(protocol.HOMES_TOPIC)) return;
    const settings = { retentionBytes: 0, retentionMs: 0 };
    const topic = { name: protocol.HOMES_TOPIC, partitions: protocol.HOMES, settings };
    try {
      await leadership.run(createTopic, topic);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "topic_exists") throw thrown;
    }
  }

  /** The cluster gets its name, and how many copies partitions must have. */
  private nameCluster(term: number): void {
    const { machine: { state }, node } = this.options;
    const { cluster, members } = node.status();
    const voters = members.filter(({ role }) => role === "voter").length;
    const fewest = fewestCopies(state, voters);
    const { level } = this.leadership;
    if (level < (node.foundedLevel ?? FIRST_LEVEL)) return;
    const settled = level >= 2 && fewest !== state.fewestCopies
      ? this.leadership.run(setFewestCopies, { term, fewest })
      : Promise.resolve();
    if (state.clusterId === "" && cluster !== null) {
      // Brokers register after this, and topics are made after that.
      const named = settled.then(() => this.leadership.run(initialise, { clusterId: cluster }));
      this.inBackground("name the cluster", named);
    } else this.inBackground("say how many copies there may be", settled);
  }

  /** The leader's duties. */
  private lookAfterCluster(term: number): void {
    const { machine: { state }, clock } = this.options;
    this.nameCluster(term);
    const brokers = state.sortedBrokers();
    const nowMs = clock.monotonicMs();
    const judged = this.liveness.judge(brokers, nowMs, state.silences);
    const silences = this.liveness.toStore(brokers, nowMs, state.silences);
    if (silences.length > 0) {
      this.inBackground("store silence", this.leadership.run(keepSilences, { term, silences }));
    }
    if (judged.dead.length + judged.alive.length > 0) {
      this.options.logger.info("declaring brokers", {
        dead: judged.dead.join(","),
        alive: judged.alive.join(","),
      });
      this.inBackground("declare brokers", this.leadership.run(declare, { term, ...judged }));
    }
    this.brokers.reportNews();
    this.upkeep.look(term);
  }

  /** What fails is due again at the next look. */
  private inBackground(act: string, work: Promise<unknown>): void {
    work.catch((thrown) => {
      this.options.logger.debug(`could not ${act}`, { reason: toTrilogError(thrown).message });
    });
  }
}

function tooLow(): TrilogError {
  const state = "the cluster has servers of an earlier release, or had them until lately; " +
    "`trilog cluster level` says which";
  return new TrilogError("unsupported_version", `Cannot use work groups yet: ${state}`);
}

function isInternal(): TrilogError {
  const message = `Cannot use topic ${protocol.HOMES_TOPIC}: it belongs to the cluster itself`;
  return new TrilogError("invalid_topic", message);
}

/** Members under their own names: an identity that is being replaced has another one. */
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
