/** Real brokers with their gateways, under managers that have one topic. */

import { deferred } from "../../../lib/base/deferred.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { isValidName } from "../../../lib/base/limits.ts";
import { delegatedMethod } from "../../../lib/queue/access/delegation.ts";
import { KafkaGateway } from "../../../lib/queue/kafka/gateway.ts";
import {
  createTopicMethod,
  metadataMethod,
  type Method,
  nodeNumbersMethod,
  type TopicOption,
  topicOptionsMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { noteActMethod } from "../../../lib/queue/protocol/users.ts";
import { CLUSTER, type REAL, TestBrokers } from "../broker/cluster.ts";
import { topicOf } from "../client/topic_metadata.ts";
import { RawKafkaClient } from "./client.ts";
import { HOST } from "./peer.ts";

export class KafkaWorld {
  /** Names of topics that clients made, in that order. */
  readonly created: string[] = [];
  /** Settings of topics beside retention. */
  options: readonly { readonly topic: string; readonly options: readonly TopicOption[] }[] = [];
  /** Names of brokers that the managers take for dead. */
  dead: readonly string[] = [];
  /** Names of topics that were deleted lately. */
  deleted: readonly string[] = [];
  /** Acts in the audit log, with their outcome. */
  readonly noted: string[] = [];
  /** Whether the managers answer: never, if they only take requests. */
  managers: "answer" | "refuse" | "hang" = "answer";
  /** Replica ids of brokers to which the gateways see no connection. */
  lost: readonly string[] = [];
  /** What the managers have heard of the leader of every partition. */
  reported: { leader: string | null; leaderTerm: number } = { leader: null, leaderTerm: 0 };

  /** The cluster's level, as far as the gateways have heard. */
  level = HIGHEST_LEVEL;
  readonly levelHeard = deferred<void>();
  onLevelAsked = () => {};

  private constructor(readonly brokers: TestBrokers) {}

  /** So many brokers; partition 0 of topic `g` is on all, led by the first. */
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
    return RawKafkaClient.connect(address, this.brokers.surroundings.sockets);
  }

  /** Has `b1` alone lead a partition of a topic. */
  async found(groupId: string, topic: string): Promise<void> {
    const replicas = this.brokers.ids("b1");
    this.brokers.managers.want(groupId, { topic, replicas, founders: replicas });
    await this.brokers.led("b1", groupId);
  }

  private attach(name: string): void {
    const { broker } = this.brokers.get(name);
    broker.process.mux.register(
      new KafkaGateway({
        ...HOST,
        name,
        level: () => (this.onLevelAsked(), this.level),
        levelHeard: this.levelHeard.promise,
        clock: this.brokers.clock,
        managers: { request: (method, request) => this.answer(method, request) },
        clusterId: () => CLUSTER,
        topicOf: (groupId) => broker.topicOf(groupId),
        served: (topic, partition) => broker.served(topic, partition),
        hasConnection: (replicaId) =>
          !this.lost.includes(replicaId) && broker.process.peers.hasConnection(replicaId),
        allows: (principal) => principal.kind !== "user",
      }),
    );
  }

  /** Answers as the managers would, through the codecs. */
  private answer<Request, Answer>(
    method: Method<Request, Answer>,
    request: Request,
  ): Promise<Answer> {
    if (this.managers === "hang") return new Promise(() => {});
    if (this.managers === "refuse") {
      return Promise.reject(new TrilogError("unavailable", "Cannot ask: no manager answers"));
    }
    const params = method.request.encode(request);
    const answer = (): unknown => {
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
        case noteActMethod.name: {
          const { who, act, outcome } = noteActMethod.request.decode(params, "request");
          this.noted.push(`${who}: ${act}: ${outcome}`);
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
    return Promise.resolve(answer() as Answer);
  }

  private create(name: string): void {
    if (!isValidName(name)) throw new TrilogError("invalid_argument", `Cannot create ${name}`);
    const replicas = this.registered().map(({ replicaId }) => replicaId);
    this.created.push(name);
    this.brokers.managers.want(name, { replicas, founders: replicas });
  }

  private metadata(names: readonly string[] | null) {
    const { wanted, version } = this.brokers.managers;
    const topics = [...wanted.values()].filter(({ topic }) => names?.includes(topic) ?? true);
    return {
      clusterId: CLUSTER,
      version,
      topics: topics.map(({ topic, groupId, epoch, replicas }) =>
        topicOf(topic, 1, 1, { groupId, epoch, replicas, ...this.reported })
      ),
      brokers: this.registered().map((one) => ({ ...one, alive: !this.dead.includes(one.id) })),
      managers: [],
    };
  }

  private registered() {
    return [...this.brokers.managers.registered.values()]
      .sort((left, right) => left.id < right.id ? -1 : 1);
  }
}

/** Declares tests with one broker and a client of it. */
export const withClient = {
  test(name: string, run: (client: RawKafkaClient, world: KafkaWorld) => Promise<void>): void {
    Deno.test(name, async () => {
      await using world = await KafkaWorld.start(1);
      using client = await world.client("b1");
      await run(client, world);
    });
  },
};
