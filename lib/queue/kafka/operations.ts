/** What operators' tools ask for: sizes of logs, moves of partitions, the managers, the producers. */

import { limits } from "../../base/limits.ts";
import { parseAddress } from "../../consensus/net/address.ts";
import { announcedAddress } from "../../consensus/net/client_origin.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  hasItsVoters,
  movePartitionMethod,
  type PartitionStatus,
} from "../protocol/mod.ts";
import { CHANGE_MS, outcomeOf } from "./outcomes.ts";
import type { ClusterView } from "./cluster_view.ts";
import { ResourceType } from "./config_handlers.ts";
import { type Handler, type Handlers, requireRight } from "./dispatcher.ts";
import { kafkaError, kafkaErrorOf, KafkaRefusal } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import { forPartitions, forParts } from "./parts.ts";
import { partitionFor } from "./producing.ts";

const ASK_MS = 5_000;
/** Under this name tools ask for what the managers replicate. */
const MANAGERS_TOPIC = "__cluster_metadata";
/** Managers have names only; their numbers are beyond those of brokers. */
const FIRST_MANAGER = 1_000_000;
const PREFERRED_ELECTION = 0;

/** `named`: topics and partitions of a request; undefined for all. */
function isNamed(
  named: readonly (readonly [string, readonly number[]])[] | undefined,
): (topic: string, partition: number) => boolean {
  if (named === undefined) return () => true;
  const all = new Set(named.flatMap(([name, indexes]) => indexes.map((at) => `${name}/${at}`)));
  return (topic, partition) => all.has(`${topic}/${partition}`);
}

export function operationHandlers(host: KafkaHost, view: ClusterView): Handlers {
  return {
    DescribeLogDirs: logDirsHandler(host, view),
    ListPartitionReassignments: listMovesHandler(host, view),
    AlterPartitionReassignments: moveHandler(host, view),
    ElectLeaders: electLeadersHandler(host, view),
    DescribeQuorum: quorumHandler(host, view),
    DescribeProducers: producersHandler(host),
    async ListConfigResources({ resourceTypes }, { version, peer }) {
      const metadata = await view.read(null);
      const topics = metadata.topics.filter(({ name }) => peer.allows("consume", name));
      const all = [
        ...topics.map(({ name }) => ({ resourceName: name, resourceType: ResourceType.topic })),
        ...view.nodes(metadata).map(({ nodeId }) => ({
          resourceName: String(nodeId),
          resourceType: ResourceType.broker,
        })),
      ];
      // Version 0 asks for subscriptions to clients' metrics, of which there are none.
      const isWanted = ({ resourceType }: (typeof all)[number]) =>
        version > 0 && (resourceTypes.length === 0 || resourceTypes.includes(resourceType));
      return { errorCode: kafkaError.none, configResources: all.filter(isWanted) };
    },
    DescribeClientQuotas: () => ({ errorCode: kafkaError.none, entries: [] }),
    AlterClientQuotas: ({ entries }) => ({
      entries: entries.map(({ entity, ops }) => {
        // What takes a quota back leaves none, as there was none.
        if (ops.every(({ remove }) => remove)) return { errorCode: kafkaError.none, entity };
        const errorMessage = "Cannot set a quota: trilog has no quotas for clients";
        return { errorCode: kafkaError.invalidRequest, errorMessage, entity };
      }),
    }),
  };
}

function logDirsHandler(host: KafkaHost, view: ClusterView): Handler<"DescribeLogDirs"> {
  return async ({ topics: wanted }, { peer }) => {
    const isWanted = isNamed(wanted?.map(({ topic, partitions }) => [topic, partitions]));
    const { topics } = await view.read(wanted?.map(({ topic }) => topic) ?? null);
    const readable = topics.filter(({ name }) => peer.allows("consume", name));
    const described = await forParts(host.clock, readable, ({ name, partitions }) => {
      const found = partitions.flatMap(({ partition: partitionIndex }) => {
        const served = host.served(name, partitionIndex);
        if (served === undefined || !isWanted(name, partitionIndex)) return [];
        const { replica } = served;
        // What is committed and not here yet.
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

/** The state of all partitions, as the managers' leader has it. */
async function statusOf({ managers }: Pick<KafkaHost, "managers">): Promise<ClusterStatus> {
  return await managers.request(clusterStatusMethod, { consistency: "linearizable" }, ASK_MS);
}

/** Translates replica ids to the numbers of their brokers. */
async function numbering(view: ClusterView): Promise<(ids: readonly string[]) => number[]> {
  const numbers = new Map(
    view.nodes(await view.read([])).map((one) => [one.replicaId, one.nodeId]),
  );
  return (ids) => ids.flatMap((id) => numbers.get(id) ?? []);
}

function listMovesHandler(
  host: KafkaHost,
  view: ClusterView,
): Handler<"ListPartitionReassignments"> {
  return async ({ topics: wanted }, { peer }) => {
    const { partitions } = await statusOf(host);
    const numbers = await numbering(view);
    const isWanted = isNamed(wanted?.map(({ name, partitionIndexes }) => [name, partitionIndexes]));
    const moving = partitions.filter((one) =>
      isMoving(one) && isWanted(one.topic, one.partition) && peer.allows("consume", one.topic)
    );
    const topics = Map.groupBy(moving, ({ topic }) => topic);
    return {
      errorCode: kafkaError.none,
      topics: [...topics].map(([name, moved]) => ({
        name,
        partitions: moved.map(({ partition: partitionIndex, replicas, voters }) => ({
          partitionIndex,
          replicas: numbers([...new Set([...replicas, ...voters])]),
          addingReplicas: numbers(replicas.filter((id) => !voters.includes(id))),
          removingReplicas: numbers(voters.filter((id) => !replicas.includes(id))),
        })),
      })),
    };
  };
}

function moveHandler(host: KafkaHost, view: ClusterView): Handler<"AlterPartitionReassignments"> {
  return async ({ topics }, { peer }) => {
    const status = await statusOf(host);
    const move = async (topic: string, partition: number, replicas: readonly number[] | null) => {
      const act = `move ${topic}/${partition}`;
      const found = partitionIn(status, topic, partition, act);
      const numbers = await numbering(view);
      const wanted = replicas ?? numbers(found.voters);
      if (replicas === null && !isMoving(found)) {
        const message = `Cannot end the move of ${topic}/${partition}: it does not move`;
        throw new KafkaRefusal(kafkaError.noReassignmentInProgress, message);
      }
      const brokers = wanted.map((number) => view.nameOf(number) ?? String(number));
      if (wanted.length !== limits.partitionReplicas) {
        const state = `a partition has ${limits.partitionReplicas} replicas, not ${wanted.length}`;
        throw new KafkaRefusal(kafkaError.invalidReplicaAssignment, `Cannot ${act}: ${state}`);
      }
      const request = { requestId: host.newRequestId(), topic, partition, brokers };
      await peer.managers.request(movePartitionMethod, request, CHANGE_MS);
    };
    const responses = await forPartitions(host.clock, topics, async (wanted, { name }) => ({
      partitionIndex: wanted.partitionIndex,
      ...await outcomeOf(() => move(name, wanted.partitionIndex, wanted.replicas)),
    }));
    return { errorCode: kafkaError.none, responses };
  };
}

function partitionIn({ partitions }: ClusterStatus, topic: string, index: number, act: string) {
  const found = partitions.find((one) => one.topic === topic && one.partition === index);
  if (found !== undefined) return found;
  const message = `Cannot ${act}: there is no such partition`;
  throw new KafkaRefusal(kafkaError.unknownTopicOrPartition, message);
}

/** Whether a partition is on its way to other brokers. */
function isMoving(partition: PartitionStatus): boolean {
  return partition.voters.length > 0 && !hasItsVoters(partition);
}

/**
 * Preferred leaders take over by themselves, within seconds of being level. What lacks acknowledged
 * messages never leads: that is `trilog cluster recover`.
 */
function electLeadersHandler(host: KafkaHost, view: ClusterView): Handler<"ElectLeaders"> {
  return async ({ electionType, topicPartitions }, context) => {
    const status = await statusOf(host);
    const { electionNotNeeded } = kafkaError;
    const elect = (topic: string, partition: number) => {
      requireRight(context, "admin", topic);
      const act = `elect a leader of ${topic}/${partition}`;
      const { leader, replicas: [preferred] } = partitionIn(status, topic, partition, act);
      const refuse = (code: KafkaRefusal["kafkaCode"], state: string) =>
        new KafkaRefusal(code, `Cannot ${act}: ${state}`);
      if (electionType !== PREFERRED_ELECTION) {
        if (leader !== null) throw refuse(electionNotNeeded, "it has one");
        const state = "only 'trilog cluster recover' gives up acknowledged messages";
        throw refuse(kafkaError.eligibleLeadersNotAvailable, state);
      }
      if (leader === preferred) throw refuse(electionNotNeeded, "it leads");
      if (status.brokers.some(({ replicaId, alive }) => alive && replicaId === preferred)) return;
      throw refuse(kafkaError.preferredLeaderNotAvailable, "it is down");
    };
    const named = topicPartitions ??
      (await view.read(null)).topics.map(({ name, partitions }) => ({
        topic: name,
        partitions: partitions.map(({ partition }) => partition),
      }));
    const elected = await forPartitions(host.clock, named, async (partitionId, { topic }) => ({
      partitionId,
      ...await outcomeOf(() => elect(topic, partitionId)),
    }));
    // Asked for all, Kafka names those only that had to be elected.
    const isAll = topicPartitions === null;
    const replicaElectionResults = elected.map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.filter((one) => !isAll || one.errorCode !== electionNotNeeded),
    })).filter(({ partitionResult }) => !isAll || partitionResult.length > 0);
    return { errorCode: 0, replicaElectionResults };
  };
}

/** The managers, as the quorum of Kafka's controllers. */
function quorumHandler(host: KafkaHost, view: ClusterView): Handler<"DescribeQuorum"> {
  return async ({ topics }, { peer }) => {
    const { managers, term } = await statusOf(host);
    const { brokers } = await view.read([]);
    const log = await host.managersLog();
    const nowMs = host.clock.wallMs();
    const known = [...managers].sort((left, right) => left.id < right.id ? -1 : 1)
      .map((manager, at) => ({ ...manager, replicaNumber: FIRST_MANAGER + at + 1 }));
    const states = (isVoter: boolean) =>
      known.filter(({ role }) => (role !== "learner") === isVoter)
        .map(({ replicaNumber: replicaId, behind, lastHeardMs, role }) => {
          const heardMs = role === "leader" ? nowMs : nowMs - (lastHeardMs ?? nowMs + 1);
          return {
            replicaId,
            logEndOffset: Math.max(0, (log?.last ?? 0) - (behind ?? 0)),
            lastFetchTimestamp: heardMs,
            lastCaughtUpTimestamp: (behind ?? 0) === 0 ? heardMs : -1,
          };
        });
    return {
      errorCode: kafkaError.none,
      topics: topics.map(({ topicName, partitions }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) => {
          const isKnown = topicName === MANAGERS_TOPIC && partitionIndex === 0;
          return {
            partitionIndex,
            errorCode: isKnown ? kafkaError.none : kafkaError.unknownTopicOrPartition,
            leaderId: known.find(({ role }) => role === "leader")?.replicaNumber ?? -1,
            leaderEpoch: term,
            highWatermark: log?.commit ?? 0,
            currentVoters: isKnown ? states(true) : [],
            observers: isKnown ? states(false) : [],
          };
        }),
      })),
      nodes: known.map(({ replicaNumber: nodeId, address }) => {
        // The manager of a `trilog server` shares the addresses of its broker.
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
    const named = topics.map(({ name, partitionIndexes: partitions }) => ({ name, partitions }));
    return { topics: await forPartitions(host.clock, named, describe) };
  };
}
