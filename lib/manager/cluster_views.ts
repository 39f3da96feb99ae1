/** This module builds the metadata for clients and the status of the cluster for operators. */

import { MAX_STEP_MS } from "../consensus/multiraft/time/log_clock.ts";
import type { ClusterDate } from "../protocol/metadata.ts";
import { ignoreBecause } from "../base/async/ignored_failures.ts";
import type { ResponseThrottle } from "../base/load/response_throttle.ts";
import { isValidName } from "../base/limits.ts";
import type { Call } from "../consensus/net/rpc.ts";
import type { NodeStatus } from "../consensus/node/protocol.ts";
import { requireClusterId } from "./metadata/brokers.ts";
import { nearRackStatuses } from "./metadata/near_rack_view.ts";
import { replicationFactorOf } from "./metadata/replication_factor.ts";
import { replicaCountOf } from "./metadata/replica_count.ts";
import { brokerStatuses, brokersView, partitionStatuses, topicsView } from "./metadata/views.ts";
import type * as protocol from "../protocol/mod.ts";
import { ROLLBACK_ADVICE } from "../protocol/cluster/copy_consequences.ts";
import type { BrokerService } from "./broker_service.ts";
import type { DefaultRetention } from "./default_retention.ts";
import type { ManagerNode, ServiceContext } from "./leadership.ts";
import type { Liveness } from "./liveness.ts";
import { requireOpenCluster, RESTORE_CLIENT_NAME } from "../protocol/backups/closed_cluster.ts";

export interface ClusterViewsOptions extends ServiceContext {
  readonly node: ManagerNode;
  readonly liveness: Liveness;
  readonly brokers: BrokerService;
  readonly defaultRetention: DefaultRetention;
  readonly responseThrottle: ResponseThrottle;
  readonly startsClosed?: boolean | undefined;
}

/** A metadata response with at most this many partitions is cheap, and is not throttled. */
const MAX_CHEAP_PARTITIONS = 64;

export class ClusterViews {
  private hasWarnedOfNewerClient = false;

  constructor(private readonly options: ClusterViewsOptions) {}

  /** Returns the cluster metadata for clients. */
  async metadata(
    request: protocol.MetadataRequest,
    call?: Call,
  ): Promise<protocol.ClusterMetadata> {
    await this.options.leadership.barrier(call, request.consistency);
    // A topic that is created right after a restart must get the default of the new flag.
    const change = request.consistency === "stale" ? null : this.options.defaultRetention.publish();
    if (change !== null) await change.catch(ignoreBecause("the next check repeats the change"));
    if (this.partitionsOf(request.topics) > MAX_CHEAP_PARTITIONS) {
      await this.options.responseThrottle.acquire(call);
    }
    return this.metadataOf(request.topics, call);
  }

  private metadataOf(topics: readonly string[] | null, call?: Call): protocol.ClusterMetadata {
    const { state } = this.options.machine;
    // A client that knows no topic can reach no partition, no coordinator and no key.
    if (state.isClosed && topics?.length !== 0 && isOfApplication(call)) {
      requireOpenCluster(state, "read topics");
    }
    const { leader, members } = this.options.node.status();
    return {
      clusterId: requireClusterId(state, "read metadata"),
      version: state.version,
      topics: topicsView(state, topics),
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
  async update(
    request: protocol.MetadataUpdateRequest,
    call: Call,
  ): Promise<protocol.MetadataUpdate> {
    const { topics, consistency, knownVersion, changesSince } = request;
    await this.options.leadership.barrier(call, consistency);
    const { machine, responseThrottle, startsClosed } = this.options;
    // An empty state would look unchanged, and tell a waiting application that its topics are gone.
    if (startsClosed && isOfApplication(call)) requireClusterId(machine.state, "read metadata");
    if (machine.state.version < knownVersion) this.warnOfNewerClient(knownVersion, call);
    if (machine.state.version <= knownVersion) {
      return { metadata: null, changedTopics: null, date: this.date() };
    }
    const changes = () => machine.state.topicChanges.since(changesSince);
    if (this.partitionsOf(topics.concat(changes() ?? [])) > MAX_CHEAP_PARTITIONS) {
      await responseThrottle.acquire(call);
    }
    // More topics may have changed during the wait.
    const changedTopics = changes();
    const metadata = this.metadataOf(topics.concat(changedTopics ?? []), call);
    return { metadata, changedTopics, date: this.date() };
  }

  /**
   * The trusted time precedes a jump forward, and the log's time a jump back. After all machines were
   * suspended, the own clock is ahead of the median until the peers have sent new readings.
   */
  private date(): ClusterDate | null {
    const { replica } = this.options.node;
    if (replica === null || replica.time.awaitsConfirmation) return null;
    const [wallMs, own] = [Math.floor(replica.time.wallMs()), replica.time.reading()];
    const differs = (leftMs: number, rightMs: number) => Math.abs(leftMs - rightMs) > MAX_STEP_MS;
    const timesMs: number[] = [replica.time.trustedMs(), replica.logTimeMs()];
    if (differs(own.wallMs, own.nowMs)) timesMs.push(own.wallMs);
    const otherTimesMs = timesMs.filter((timeMs) => differs(timeMs, wallMs)).map(Math.floor);
    return { wallMs, otherTimesMs };
  }

  /** The only manager of a cluster has every version that was ever issued, unless its data is older. */
  private warnOfNewerClient(knownVersion: number, { from }: Call): void {
    const { leadership, node, machine, logger } = this.options;
    if (this.hasWarnedOfNewerClient || leadership.term === null) return;
    if (node.status().members.length > 1) return;
    this.hasWarnedOfNewerClient = true;
    logger.warn(
      `a client knows newer metadata than this server. ${ROLLBACK_ADVICE}`,
      { from, knownVersion, version: machine.state.version },
    );
  }

  /** Returns the cluster status for operators. It is complete only on the leader. */
  async status(consistency: protocol.Consistency, call?: Call): Promise<protocol.ClusterStatus> {
    // If this manager has not joined a cluster, the barrier fails with an error that explains what
    // the manager is waiting for.
    const hasJoined = this.options.node.replica !== null;
    if (consistency === "linearizable" && hasJoined) {
      this.options.leadership.require("read cluster status");
    }
    await this.options.leadership.barrier(call, consistency);
    await this.options.responseThrottle.acquire(call);
    const { machine: { state }, clock } = this.options;
    const node = this.options.node.status();
    // A manager is shown as a voter only once its promotion is committed. Operators shut down an
    // old manager as soon as the status shows the remaining managers as voters.
    const pending = this.options.node.replica?.raft?.pendingVoters ?? [];
    const members = currentMembers(node.members).map((member) =>
      pending.includes(member.replicaId) ? { ...member, role: "learner" as const } : member
    );
    const { heartbeats } = this.options.brokers;
    const leaderState = {
      unresponsiveMs: (replicaId: string) => {
        const heardMs = this.options.liveness.lastHeartbeatMs(replicaId);
        return heardMs === null ? null : Math.max(0, Math.round(clock.monotonicMs() - heardMs));
      },
      commitMs: (replicaId: string) => heartbeats.commitMs(replicaId),
      disk: (replicaId: string) => heartbeats.disk(replicaId),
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
      heartbeatIntervalMs: this.options.liveness.settings.intervalMs,
      closedTopics: [...state.restoredTopics.values()].filter(({ isOpen }) => !isOpen).length,
      isClosed: state.isClosed,
      replicaCount: replicaCountOf(state),
      leaderRack: state.leaderRack === null ? null : {
        rack: state.leaderRack,
        onProbation: [...state.brokers.keys()].filter((id) => state.isOnProbation(id)).sort(),
      },
      isLeaderRackOff: state.isFollowingOff,
      nearRacks: nearRackStatuses(state, this.options.leadership.logTimeMs()),
    };
  }
}

function isOfApplication(call: Call | undefined): boolean {
  return call !== undefined && call.principal.kind !== "peer" &&
    call.caller.name !== RESTORE_CLIENT_NAME;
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
