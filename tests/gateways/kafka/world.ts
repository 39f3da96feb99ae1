/**
 * This module runs real brokers with their Kafka gateways, under stub managers that have one topic.
 */

import { TrilogError } from "../../../lib/base/errors.ts";
import { isValidName } from "../../../lib/base/limits.ts";
import { delegatedMethod } from "../../../lib/protocol/access/delegation.ts";
import { KafkaGateway } from "../../../lib/gateways/kafka/gateway.ts";
import type { KafkaHost } from "../../../lib/gateways/kafka/host.ts";
import {
  createTopicMethod,
  metadataMethod,
  type Method,
  nodeNumbersMethod,
  type TopicOption,
  topicOptionsMethod,
} from "../../../lib/protocol/mod.ts";
import { recordAuditMethod } from "../../../lib/protocol/users.ts";
import { CLUSTER, type REAL, TestBrokers } from "../../broker/cluster.ts";
import { topicOf } from "../../client/topic_metadata.ts";
import { RawKafkaClient } from "./client.ts";
import { HOST } from "./peer.ts";

export class KafkaWorld {
  /** The names of the topics that clients have created, in order. */
  readonly created: string[] = [];
  /** The topic settings other than retention. */
  options: readonly { readonly topic: string; readonly options: readonly TopicOption[] }[] = [];
  /** The names of the brokers that the managers consider dead. */
  dead: readonly string[] = [];
  /** The addresses that brokers have been given with `--public`, by name. */
  publicAddresses: Readonly<Record<string, string>> = {};
  /** The names of recently deleted topics. */
  deleted: readonly string[] = [];
  /** The operations in the audit log, with their outcomes. */
  readonly audited: string[] = [];
  /** How the managers behave. With "hang", they accept requests but never respond. */
  managers: "answer" | "refuse" | "hang" = "answer";
  /** The replica ids of the brokers to which the gateways have no connection. */
  disconnected: readonly string[] = [];
  /** The leader that the managers report for every partition. */
  reported: { leader: string | null; leaderTerm: number } = { leader: null, leaderTerm: 0 };

  private constructor(readonly brokers: TestBrokers) {}

  /**
   * Starts `count` brokers. All of them host partition 0 of topic `g`, and the first one leads it.
   */
  static async start(count: number, surroundings?: typeof REAL): Promise<KafkaWorld> {
    const world = new KafkaWorld(await TestBrokers.start(count, undefined, surroundings));
    const names = Array.from({ length: count }, (_, at) => `b${at + 1}`);
    for (const name of names) world.attach(name);
    const { brokers } = world;
    await brokers.host(...names);
    const knows = (name: string) =>
      brokers.partition(name)?.replica.raft.leader === brokers.id("b1");
    await brokers.until("all know the leader", () => names.every(knows));
    return world;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.brokers[Symbol.asyncDispose]();
  }

  client(name: string): Promise<RawKafkaClient> {
    const { address } = this.brokers.get(name).broker;
    return RawKafkaClient.connect(address, this.brokers.environment.sockets);
  }

  /** Bootstraps a partition of a topic with `b1` as its only replica. */
  async found(raftGroupId: string, topic: string): Promise<void> {
    const replicas = this.brokers.ids("b1");
    this.brokers.managers.assign(raftGroupId, { topic, replicas, initialMembers: replicas });
    await this.brokers.waitForLeader("b1", raftGroupId);
  }

  /** Returns what the gateway of a broker gets from that broker. */
  hostOf(name: string): KafkaHost {
    const { broker } = this.brokers.get(name);
    return {
      ...HOST,
      name,
      clock: this.brokers.clock,
      managers: { request: (method, request) => this.response(method, request) },
      clusterId: () => CLUSTER,
      metrics: broker.metrics,
      topicOf: (raftGroupId) => broker.topicOf(raftGroupId),
      served: (topic, partition) => broker.servedReplica(topic, partition),
      hasConnection: (replicaId) =>
        !this.disconnected.includes(replicaId) && broker.process.peers.hasConnection(replicaId),
      hasFailedDial: (replicaId) => broker.process.peers.hasFailedDial(replicaId),
      allows: (principal) => principal.kind !== "user",
    };
  }

  private attach(name: string): void {
    this.brokers.get(name).broker.process.mux.register(new KafkaGateway(this.hostOf(name)));
  }

  /** Responds as the managers would, and passes the messages through the real codecs. */
  private response<Request, Reply>(
    method: Method<Request, Reply>,
    request: Request,
  ): Promise<Reply> {
    if (this.managers === "hang") return new Promise(() => {});
    if (this.managers === "refuse") {
      return Promise.reject(new TrilogError("unavailable", "Cannot ask: no manager answers"));
    }
    const params = method.request.encode(request);
    const response = (): unknown => {
      switch (method.name) {
        case delegatedMethod.name: {
          const passed = delegatedMethod.request.decode(params, "request");
          const { name } = createTopicMethod;
          if (passed.method !== name) throw new Error(`no client asks for ${passed.method}`);
          this.create(createTopicMethod.request.decode(passed.params, name).name);
          return createTopicMethod.answer.encode({ version: this.brokers.managers.version });
        }
        case metadataMethod.name:
          return this.metadata(metadataMethod.request.decode(params, "request").topics);
        case recordAuditMethod.name: {
          const { who, act: action, outcome } = recordAuditMethod.request.decode(params, "request");
          this.audited.push(`${who}: ${action}: ${outcome}`);
          return {};
        }
        case topicOptionsMethod.name:
          return {
            topics: this.options,
            deleted: this.deleted.map((topic) => ({ topic, agoMs: 1 })),
          };
        case nodeNumbersMethod.name:
          return { nodes: this.registered().map(({ id }, at) => ({ id, number: at + 1 })) };
        default:
          throw new Error(`the test's managers do not have ${method.name}`);
      }
    };
    return Promise.resolve(response() as Reply);
  }

  private create(name: string): void {
    if (!isValidName(name)) throw new TrilogError("invalid_argument", `Cannot create ${name}`);
    const replicas = this.registered().map(({ replicaId }) => replicaId);
    this.created.push(name);
    this.brokers.managers.assign(name, { replicas, initialMembers: replicas });
  }

  private metadata(names: readonly string[] | null) {
    const { assigned, version } = this.brokers.managers;
    const topics = [...assigned.values()].filter(({ topic }) => names?.includes(topic) ?? true);
    return {
      clusterId: CLUSTER,
      version,
      topics: topics.map(({ topic, raftGroupId, epoch, replicas }) =>
        topicOf(topic, 1, 1, { raftGroupId, epoch, replicas, ...this.reported })
      ),
      brokers: this.registered().map((one) => ({
        ...one,
        publicAddress: this.publicAddresses[one.id] ?? "",
        alive: !this.dead.includes(one.id),
      })),
      managers: [],
    };
  }

  private registered() {
    return [...this.brokers.managers.registered.values()]
      .sort((left, right) => left.id < right.id ? -1 : 1);
  }
}

/** Declares tests that get one broker and a client connected to it. */
export const withClient = {
  test(name: string, run: (client: RawKafkaClient, world: KafkaWorld) => Promise<void>): void {
    Deno.test(name, async () => {
      await using world = await KafkaWorld.start(1);
      using client = await world.client("b1");
      await run(client, world);
    });
  },
};
