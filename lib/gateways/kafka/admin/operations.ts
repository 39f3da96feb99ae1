/**
 * This module handles the requests of administration tools: log sizes, partition reassignments,
 * leader elections, the managers' quorum and active producers.
 */

import { parseAddress } from "../../../consensus/net/addresses/address.ts";
import { announcedAddress } from "../../../consensus/net/addresses/client_origin.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  COORDINATOR_TOPIC,
  hasDesiredVoters,
  KAFKA_METADATA_TOPIC,
  movePartitionMethod,
  type PartitionStatus,
} from "../../../protocol/mod.ts";
import { CHANGE_TIMEOUT_MS, outcomeOf } from "../outcomes.ts";
import { isVisible } from "../security/authorized_operations.ts";
import type { ClusterView } from "../cluster/cluster_view.ts";
import { quotaHandlers } from "./quotas.ts";
import { assignedBrokers, withAssignmentErrors } from "./replica_assignments.ts";
import {
  type Handler,
  type Handlers,
  requireClusterAdmin,
  requirePermission,
} from "../dispatcher.ts";
import { kafkaError, kafkaErrorOf, KafkaRefusal } from "../wire/error_codes.ts";
import type { KafkaHost } from "../host.ts";
import { mapInSlices, mapPartitions } from "../time_slicing.ts";
import { partitionFor } from "../produce/producing.ts";

const MANAGER_TIMEOUT_MS = 5_000;
/**
 * Managers have names but no node ids, so they are numbered upwards from this value, which is above
 * the node ids of brokers.
 */
const MANAGER_NODE_ID_BASE = 1_000_000;
const PREFERRED_ELECTION = 0;

/**
 * Returns a predicate for the partitions that a request lists. If `listed` is undefined, every
 * partition matches.
 */
function partitionFilter(
  listed: readonly (readonly [string, readonly number[]])[] | undefined,
): (topic: string, partition: number) => boolean {
  if (listed === undefined) return () => true;
  const all = new Set(
    listed.flatMap(([name, indexes]) => indexes.map((index) => `${name}/${index}`)),
  );
  return (topic, partition) => all.has(`${topic}/${partition}`);
}

export function operationHandlers(host: KafkaHost, view: ClusterView): Handlers {
  return {
    DescribeLogDirs: logDirsHandler(host, view),
    ListPartitionReassignments: listReassignmentsHandler(host, view),
    AlterPartitionReassignments: alterReassignmentsHandler(host, view),
    ElectLeaders: electLeadersHandler(host, view),
    DescribeQuorum: quorumHandler(host, view),
    DescribeProducers: producersHandler(host),
    ...quotaHandlers,
  };
}

function logDirsHandler(host: KafkaHost, view: ClusterView): Handler<"DescribeLogDirs"> {
  return async ({ topics: requested }, { peer }) => {
    const isRequested = partitionFilter(
      requested?.map(({ topic, partitions }) => [topic, partitions]),
    );
    const { topics } = await view.read(requested?.map(({ topic }) => topic) ?? null);
    const readable = topics.filter(({ name }) => peer.allows("consume", name));
    const described = await mapInSlices(host.clock, readable, ({ name, partitions }) => {
      const found = partitions.flatMap(({ partition: partitionIndex }) => {
        const served = host.served(name, partitionIndex);
        if (served === undefined || !isRequested(name, partitionIndex)) return [];
        const { replica } = served;
        // The lag is the number of committed entries that this replica does not have yet.
        const offsetLag = Math.max(0, replica.status().commit - replica.store.lastIndex());
        return [{ partitionIndex, partitionSize: replica.store.bytes(), offsetLag }];
      });
      return { name, partitions: found };
    }, peer.signal);
    const hosted = described.filter(({ partitions }) => partitions.length > 0);
    const directory = { logDir: host.logDirectory, usableBytes: host.freeBytes() ?? -1 };
    return { results: [{ errorCode: kafkaError.none, ...directory, topics: hosted }] };
  };
}

/** Returns the status of the cluster from the managers' leader, without the internal topic. */
async function statusOf({ managers }: Pick<KafkaHost, "managers">): Promise<ClusterStatus> {
  const status = await managers.request(
    clusterStatusMethod,
    { consistency: "linearizable" },
    MANAGER_TIMEOUT_MS,
  );
  const partitions = status.partitions.filter(({ topic }) => topic !== COORDINATOR_TOPIC);
  return { ...status, partitions };
}

/** Returns a function that converts replica ids to the node ids of their brokers. */
async function nodeIdLookup(view: ClusterView): Promise<(ids: readonly string[]) => number[]> {
  const nodeIds = new Map(
    view.nodes(await view.read([])).map((entry) => [entry.replicaId, entry.nodeId]),
  );
  return (ids) => ids.flatMap((id) => nodeIds.get(id) ?? []);
}

function listReassignmentsHandler(
  host: KafkaHost,
  view: ClusterView,
): Handler<"ListPartitionReassignments"> {
  return async ({ topics: requested }, { peer }) => {
    const { partitions } = await statusOf(host);
    const nodeIds = await nodeIdLookup(view);
    const isRequested = partitionFilter(
      requested?.map(({ name, partitionIndexes }) => [name, partitionIndexes]),
    );
    const moving = partitions.filter((entry) =>
      isMoving(entry) && isRequested(entry.topic, entry.partition) &&
      peer.allows("consume", entry.topic)
    );
    const topics = Map.groupBy(moving, ({ topic }) => topic);
    return {
      errorCode: kafkaError.none,
      topics: [...topics].map(([name, moved]) => ({
        name,
        partitions: moved.map(({ partition: partitionIndex, replicas, voters }) => ({
          partitionIndex,
          replicas: nodeIds([...new Set([...replicas, ...voters])]),
          addingReplicas: nodeIds(replicas.filter((id) => !voters.includes(id))),
          removingReplicas: nodeIds(voters.filter((id) => !replicas.includes(id))),
        })),
      })),
    };
  };
}

function alterReassignmentsHandler(
  host: KafkaHost,
  view: ClusterView,
): Handler<"AlterPartitionReassignments"> {
  return async ({ topics, allowReplicationFactorChange }, context) => {
    const { peer } = context;
    const permission = await outcomeOf(() => requireClusterAdmin(context, "move partitions"));
    if (permission.errorCode !== kafkaError.none) {
      await peer.audit("move partitions", "not_authorized");
    }
    const status = await statusOf(host);
    const move = async (topic: string, partition: number, replicas: readonly number[] | null) => {
      const action = `move ${topic}/${partition}`;
      const found = partitionIn(status, topic, partition, action);
      const nodeIds = await nodeIdLookup(view);
      const requested = replicas ?? nodeIds(found.voters);
      if (replicas === null && !isMoving(found)) {
        const message =
          `Cannot cancel the reassignment of ${topic}/${partition}: none is in progress`;
        throw new KafkaRefusal(kafkaError.noReassignmentInProgress, message);
      }
      const count = found.replicas.length;
      const [listed] = assignedBrokers(view, action, [requested], count);
      if (replicas !== null && replicas.length !== count && !allowReplicationFactorChange) {
        const message = `Cannot ${action}: the partition has ${count} replicas`;
        throw new KafkaRefusal(kafkaError.invalidReplicationFactor, message);
      }
      // A partition never loses replicas, so a shorter list is completed with the current ones.
      const current = nodeIds(found.replicas).map((nodeId) => view.nameOf(nodeId)!);
      const brokers = [...new Set([...listed, ...current])].slice(0, count);
      const request = { requestId: host.newRequestId(), topic, partition, brokers };
      await withAssignmentErrors(
        peer.managers.request(movePartitionMethod, request, CHANGE_TIMEOUT_MS),
      );
    };
    const responses = await mapPartitions(host.clock, topics, async (requested, { name }) => ({
      partitionIndex: requested.partitionIndex,
      ...permission.errorCode !== kafkaError.none
        ? permission
        : await outcomeOf(() => move(name, requested.partitionIndex, requested.replicas)),
    }));
    return { ...permission, allowReplicationFactorChange, responses };
  };
}

function partitionIn({ partitions }: ClusterStatus, topic: string, index: number, action: string) {
  const found = partitions.find((entry) => entry.topic === topic && entry.partition === index);
  if (found !== undefined) return found;
  const message = `Cannot ${action}: there is no such partition`;
  throw new KafkaRefusal(kafkaError.unknownTopicOrPartition, message);
}

/** Returns whether a partition is being reassigned to other brokers. */
function isMoving(partition: PartitionStatus): boolean {
  return partition.voters.length > 0 && !hasDesiredVoters(partition);
}

/**
 * Returns the handler of ElectLeaders, which only validates the request and starts no election. The
 * preferred replica becomes the leader automatically, within seconds of catching up with the log.
 * Unclean elections are refused, because only `trilog cluster recover` may promote a replica that
 * lacks acknowledged messages.
 */
function electLeadersHandler(host: KafkaHost, view: ClusterView): Handler<"ElectLeaders"> {
  return async ({ electionType, topicPartitions }, context) => {
    const status = await statusOf(host);
    const { electionNotNeeded } = kafkaError;
    const elect = (topic: string, partition: number) => {
      requirePermission(context, "admin", topic);
      const action = `elect a leader of ${topic}/${partition}`;
      const { leader, replicas: [preferred] } = partitionIn(status, topic, partition, action);
      const refuse = (code: KafkaRefusal["kafkaCode"], reason: string) =>
        new KafkaRefusal(code, `Cannot ${action}: ${reason}`);
      if (electionType !== PREFERRED_ELECTION) {
        if (leader !== null) throw refuse(electionNotNeeded, "the partition already has a leader");
        const reason =
          "an unclean election can lose acknowledged messages. Use 'trilog cluster recover' " +
          "instead";
        throw refuse(kafkaError.eligibleLeadersNotAvailable, reason);
      }
      if (leader === preferred) {
        throw refuse(electionNotNeeded, "the preferred replica is already the leader");
      }
      if (status.brokers.some(({ replicaId, alive }) => alive && replicaId === preferred)) return;
      throw refuse(kafkaError.preferredLeaderNotAvailable, "the preferred replica is down");
    };
    const listed = topicPartitions ??
      (await view.read(null)).topics.filter(({ name }) => isVisible(context.peer, name)).map((
        { name, partitions },
      ) => ({
        topic: name,
        partitions: partitions.map(({ partition }) => partition),
      }));
    const elected = await mapPartitions(host.clock, listed, async (partitionId, { topic }) => ({
      partitionId,
      ...await outcomeOf(() => elect(topic, partitionId)),
    }));
    // If the request covers all partitions, Kafka reports only those that needed an election.
    const coversAllPartitions = topicPartitions === null;
    const replicaElectionResults = elected.map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.filter((entry) =>
        !coversAllPartitions || entry.errorCode !== electionNotNeeded
      ),
    }));
    return { errorCode: 0, replicaElectionResults };
  };
}

/**
 * Returns the handler of DescribeQuorum, which reports the managers as Kafka's controller quorum.
 */
function quorumHandler(host: KafkaHost, view: ClusterView): Handler<"DescribeQuorum"> {
  return async ({ topics }, { peer }) => {
    const { managers, term } = await statusOf(host);
    const { brokers } = await view.read([]);
    const log = await host.managersLog();
    const nowMs = host.clock.wallMs();
    const numberedManagers = [...managers].sort((left, right) => left.id < right.id ? -1 : 1)
      .map((manager, index) => ({ ...manager, replicaNumber: MANAGER_NODE_ID_BASE + index + 1 }));
    // `behind` is a manager's lag in log entries, and `lastHeardMs` is the time since it last
    // responded to the leader.
    const states = (isVoter: boolean) =>
      numberedManagers.filter(({ role }) => (role !== "learner") === isVoter)
        .map(({ replicaNumber: replicaId, behind, lastHeardMs, role }) => {
          const lastContactMs = role === "leader" ? nowMs : nowMs - (lastHeardMs ?? nowMs + 1);
          return {
            replicaId,
            logEndOffset: Math.max(0, (log?.last ?? 0) - (behind ?? 0)),
            lastFetchTimestamp: lastContactMs,
            lastCaughtUpTimestamp: (behind ?? 0) === 0 ? lastContactMs : -1,
          };
        });
    return {
      errorCode: kafkaError.none,
      topics: topics.map(({ topicName, partitions }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) => {
          const isMetadataPartition = topicName === KAFKA_METADATA_TOPIC && partitionIndex === 0;
          return {
            partitionIndex,
            errorCode: isMetadataPartition ? kafkaError.none : kafkaError.unknownTopicOrPartition,
            leaderId: numberedManagers.find(({ role }) => role === "leader")?.replicaNumber ?? -1,
            leaderEpoch: term,
            highWatermark: isMetadataPartition ? log?.commit ?? 0 : 0,
            currentVoters: isMetadataPartition ? states(true) : [],
            observers: isMetadataPartition ? states(false) : [],
          };
        }),
      })),
      nodes: numberedManagers.map(({ replicaNumber: nodeId, address }) => {
        // `trilog server` runs a manager and a broker in one process, and both have the same
        // addresses.
        const server = brokers.find((broker) => broker.address === address) ?? { address };
        const { hostname, port } = parseAddress(announcedAddress(server, peer.origin));
        return { nodeId, listeners: [{ name: "CONTROLLER", host: hostname, port }] };
      }),
    };
  };
}

function producersHandler(host: KafkaHost): Handler<"DescribeProducers"> {
  return async ({ topics }, context) => {
    const describe = (partitionIndex: number, { name }: { readonly name: string }) => {
      try {
        const partition = partitionFor(host, context, "consume", name, partitionIndex);
        partition.requireLeader("describe producers of");
        const activeProducers = partition.machine.activeProducers().map((producer) => ({
          producerId: producer.id,
          producerEpoch: producer.epoch,
          lastSequence: producer.lastSequence,
          lastTimestamp: producer.timeMs,
          currentTxnStartOffset: partition.machine.transactions.of(producer.id)?.firstOffset ?? -1,
        }));
        return { partitionIndex, errorCode: kafkaError.none, activeProducers };
      } catch (thrown) {
        return { partitionIndex, errorCode: kafkaErrorOf(thrown), activeProducers: [] };
      }
    };
    const listed = topics.map(({ name, partitionIndexes: partitions }) => ({ name, partitions }));
    return { topics: await mapPartitions(host.clock, listed, describe) };
  };
}
