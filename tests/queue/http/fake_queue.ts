/**
 * This module provides a fake queue that runs the real state machines without processes. Every
 * command is durable immediately.
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import { TurnBudget } from "../../../lib/base/turn_budget.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import { pack, type Packable, unpack } from "../../../lib/base/msgpack.ts";
import { CoordinatorLink } from "../../../lib/queue/broker/coordinator_link.ts";
import {
  consumerPosition,
  deleteConsumer,
  dequeue,
} from "../../../lib/queue/registrations/broker_service.ts";
import { PartitionMachine } from "../../../lib/queue/partition/machine.ts";
import { encodeCommand, produceResponse } from "../../../lib/queue/partition/commands.ts";
import { CommittedOffsets } from "../../../lib/queue/broker/committed_offsets.ts";
import type { ServedPartition } from "../../../lib/queue/broker/served_partition.ts";
import type { PartitionRequest } from "../../../lib/queue/client/access.ts";
import {
  type ClusterMetadata,
  clusterStatusMethod,
  createTopicMethod,
  deleteTopicMethod,
  drainBrokerMethod,
  metadataMethod,
  type Method,
  produceMethod,
  removeBrokerMethod,
  type TopicMetadata,
} from "../../../lib/queue/protocol/mod.ts";
import {
  consumerPositionMethod,
  deleteConsumerMethod,
  dequeueMethod,
} from "../../../lib/queue/registrations/broker_methods.ts";
import type { Queue } from "../../../lib/queue/http/exchange.ts";
import { drain, removeBroker } from "../../../lib/queue/metadata/drains.ts";
import { type Leadership, serveCommand } from "../../../lib/queue/manager/leadership.ts";
import { serveRegistrations } from "../../../lib/queue/registrations/manager_service.ts";
import { createTopic, deleteTopic } from "../../../lib/queue/metadata/topics.ts";
import {
  brokerStatuses,
  partitionStatuses,
  topicsView,
} from "../../../lib/queue/metadata/views.ts";
import { type Call, RpcServer } from "../../../lib/consensus/net/rpc.ts";
import { Access, CLUSTER, type Permission } from "../../../lib/queue/access/access.ts";
import { serveDelegated } from "../../../lib/queue/access/delegation.ts";
import { serve } from "../../../lib/queue/protocol/calls.ts";
import { type Entry, EntryKind } from "../../../lib/consensus/raft/types.ts";
import { type Cluster, clusterOf, emptyLeaderMemory } from "../metadata/fixture.ts";
import { MemoryStore } from "./memory_store.ts";

/** The fake queue has no coordinator partitions. */
const positions = new CommittedOffsets(new CoordinatorLink(null, () => 1));

const handlers = {
  [dequeueMethod.name]: dequeue,
  [consumerPositionMethod.name]: consumerPosition,
  [deleteConsumerMethod.name]: deleteConsumer,
};

/** A partition that is its own leader and majority. */
class FakePartition {
  readonly machine = new PartitionMachine();
  private readonly log: Entry[] = [];
  /** Runs between the next offset command and its response. */
  beforeResponse: (() => void) | null = null;

  propose(data: Uint8Array): { response: Packable } {
    const index = this.log.length + 1;
    const timeMs = 1_000 * index;
    this.log.push({ index, term: 1, timeMs, kind: EntryKind.command, data });
    return { response: this.machine.apply(data, { index, term: 1, timeMs }) };
  }

  /** Deletes messages as retention would. */
  trimBefore(offset: number): void {
    const { index } = this.machine.locate(offset)!;
    this.propose(encodeCommand({ kind: "trim", index }));
  }

  async response(method: string, request: never): Promise<unknown> {
    if (method === produceMethod.name) {
      return produceResponse.decode(
        this.propose((request as { batch: Uint8Array }).batch).response,
      );
    }
    return await handlers[method](this.served(), request, positions);
  }

  private served(): ServedPartition {
    const replica = {
      propose: (data: Uint8Array) => {
        const applied = this.propose(data);
        const { beforeResponse } = this;
        this.beforeResponse = null;
        beforeResponse?.();
        return Promise.resolve(applied);
      },
      readBarrier: () => Promise.resolve(this.log.length),
      logTimeMs: () => 1_000 * (this.log.length + 1),
      readCommitted: (from: number) => structuredClone(this.log.slice(from - 1, from)),
    };
    const { machine } = this;
    const partition = {
      label: "a partition",
      replica,
      machine,
      requireLeader: () => {},
      requireOpen: () => {},
      budget: new TurnBudget(systemClock, Infinity),
      get startOffset() {
        return machine.startOffset;
      },
    };
    return partition as unknown as ServedPartition;
  }
}

export class FakeQueue implements Queue {
  readonly kv = new MemoryStore(systemClock).kv;
  readonly cluster: Cluster = clusterOf(3);
  readonly managers: Queue["managers"];
  /** The users whose permissions apply to delegated requests. */
  access = new Access(true);
  /** While it is set, every request throws this error. */
  failure: TrilogError | null = null;
  /**
   * The number of partition requests to apply twice, as when a response is lost and the client
   * retries.
   */
  repeated = 0;
  /** The number of next partition requests that take effect and then fail. */
  lostResponses = 0;
  /** The topics that this client has cached until it refreshes, or null if its cache is current. */
  cachedTopics: ReadonlyMap<string, TopicMetadata> | null = null;
  refreshes = 0;
  /** A promise that the next dequeue awaits before it reaches the partition. */
  held: Promise<void> | null = null;
  /** The partition requests so far, as `METHOD TOPIC/PARTITION`. */
  readonly asked: string[] = [];
  private readonly rpc: RpcServer;
  private readonly partitions = new Map<string, FakePartition>();
  private lastId = 0;

  constructor(readonly clock: Clock = systemClock) {
    this.rpc = new RpcServer({ clock, logger: silentLogger });
    const call = { principal: { kind: "peer" }, from: "m1:1", deadlineMs: 1_000 } as Call;
    this.managers = {
      request: async (method, request) => {
        await Promise.resolve();
        this.refuse();
        // Encode and decode the request, as the network would.
        const sent = unpack(pack(method.request.encode(request)));
        const response = await this.rpc.handler(method.name, call.principal)(sent, call);
        return method.answer.decode(unpack(pack(response)), "test");
      },
    };
    this.serveManagers();
  }

  partition(topic: string, partition: number): FakePartition {
    const { raftGroupId } = this.cluster.partition(topic, partition);
    const found = this.partitions.get(raftGroupId) ?? new FakePartition();
    this.partitions.set(raftGroupId, found);
    return found;
  }

  topic(name: string): Promise<TopicMetadata> {
    const [present] = topicsView(this.cluster.machine.state, [name]);
    const topic = this.cachedTopics?.get(name) ?? present;
    if (topic !== undefined) return Promise.resolve(topic);
    return Promise.reject(new TrilogError("no_such_topic", "Cannot use topic: there is none"));
  }

  recentTopic(name: string): Promise<TopicMetadata> {
    return this.topic(name);
  }

  latestMetadata(): Promise<void> {
    return Promise.resolve();
  }

  refresh(): Promise<ClusterMetadata> {
    this.refreshes += 1;
    this.cachedTopics = null;
    return Promise.resolve(this.metadata());
  }

  newRequestId(): string {
    this.lastId += 1;
    return `id-${this.lastId}`;
  }

  async partitionRequest<Request extends PartitionRequest, Reply>(
    topic: string,
    partition: number,
    method: Method<Request, Reply>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Reply> {
    await Promise.resolve();
    this.refuse();
    const count = (await this.topic(topic)).partitions.length;
    if (partition >= count) throw new TrilogError("no_such_partition", "Cannot use partition: no");
    this.asked.push(`${method.name} ${topic}/${partition}`);
    if (this.held !== null && method.name === dequeueMethod.name) {
      const { held } = this;
      this.held = null;
      await held;
    }
    const ask = () => this.partition(topic, partition).response(method.name, request as never);
    let response = await ask();
    if (this.repeated > 0) {
      this.repeated -= 1;
      response = await ask();
    }
    if (this.lostResponses > 0) {
      this.lostResponses -= 1;
      throw new TrilogError("outcome_unknown", "Cannot determine the outcome of request: test");
    }
    return response as Reply;
  }

  private refuse(): void {
    if (this.failure !== null) throw this.failure;
  }

  private metadata(): ClusterMetadata {
    const { state } = this.cluster.machine;
    const topics = topicsView(state, null);
    return { clusterId: "c1", version: state.version, topics, brokers: [], managers: [] };
  }

  private serveManagers(): void {
    const { cluster, rpc } = this;
    const leadership: Pick<Leadership, "run" | "barrier" | "awaitCurrentUsers"> = {
      run: (command, fields, requestId) => Promise.resolve(cluster.run(command, fields, requestId)),
      barrier: () => Promise.resolve(),
      awaitCurrentUsers: () => Promise.resolve(),
    };
    const require = ({ principal }: Call, right: Permission, topic: string) =>
      this.access.authorize(principal, right, topic);
    const ownTopic = ({ name }: { name: string }, call: Call) => require(call, "admin", name);
    const whole = (_: unknown, call: Call) => require(call, "admin", CLUSTER);
    const gate = { require, requirePartitionCapacity: () => {} };
    serveDelegated(rpc);
    serveRegistrations(rpc, cluster.machine, leadership, gate, { record: () => {} });
    serveCommand(rpc, leadership, createTopicMethod, createTopic, ownTopic);
    serveCommand(rpc, leadership, deleteTopicMethod, deleteTopic, ownTopic);
    serveCommand(rpc, leadership, drainBrokerMethod, drain, whole);
    serveCommand(rpc, leadership, removeBrokerMethod, removeBroker, whole);
    serve(rpc, metadataMethod, () => this.metadata());
    serve(rpc, clusterStatusMethod, () => {
      const { state } = cluster.machine;
      const memory = { ...emptyLeaderMemory, unresponsiveMs: () => 250 };
      const manager = { replicaId: "r", address: "h:1", behind: 3, lastHeardMs: 20 };
      return {
        clusterId: "c1",
        version: state.version,
        term: 1,
        managers: [
          { ...manager, id: "m1", role: "leader" as const, behind: null, lastHeardMs: null },
          { ...manager, id: "m2", role: "follower" as const },
        ],
        brokers: brokerStatuses(state, memory),
        partitions: partitionStatuses(state, memory),
        tombstones: 0,
        heartbeatIntervalMs: 1_000,
        closedTopics: 0,
      };
    });
  }
}
