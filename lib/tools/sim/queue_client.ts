/**
 * A client of the simulated queue: it produces by the producer of the client library, fetches, and
 * claims and commits for consumer groups, and records the answers.
 */

import { utf8 } from "../../base/bytes.ts";
import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { readBatchHeader } from "../../queue/batch/batch_header.ts";
import type { CommandOf } from "../../queue/partition/commands.ts";
import type { PartitionAccess, PartitionRequest } from "../../queue/client/access.ts";
import { Producer } from "../../queue/client/producer.ts";
import {
  claimMethod,
  commitMethod,
  type FetchAnswer,
  fetchMethod,
  type Isolation,
  type ProduceAnswer,
  type TopicMetadata,
} from "../../queue/protocol/mod.ts";
import type { Method } from "../../queue/protocol/method.ts";
import { type Route, Routing } from "../../queue/client/routing.ts";
import { SimClock } from "./clock.ts";
import { type ClientHabits, PATIENT } from "./options.ts";
import type { SimProcess } from "./process.ts";
import type { PartitionObservations, Position, SentAfter } from "./queue_audit.ts";
import { keyedMessage } from "./queue_compaction.ts";
import type { Reach, SimClient } from "./system.ts";
import { drawGroup, happens } from "./workload.ts";

/** The topic whose partitions the groups are. */
export const TOPIC = "events";

/** Messages that a client leaves with its producer at most. */
const MOST_UNDER_WAY = 30;
const CONSUMER_GROUPS = ["readers", "writers"];

/** The cluster as the client library sees it; its metadata never changes. */
export class Access implements PartitionAccess {
  readonly clock: SimClock;
  private readonly routing: Routing;

  constructor(
    private readonly process: SimProcess,
    private readonly observations: readonly PartitionObservations[],
    private readonly reach: Reach,
    readonly random: Prng,
  ) {
    this.clock = new SimClock(process);
    this.routing = new Routing(random);
    this.routing.update({
      clusterId: TOPIC,
      version: 1,
      topics: [topicOf(reach)],
      brokers: reach.addresses.map((address) => ({
        id: address,
        replicaId: address,
        address,
        rack: "",
        alive: true,
      })),
      managers: [],
    });
  }

  topic(name: string): Promise<TopicMetadata> {
    const found = this.routing.topic(name);
    if (found !== undefined) return Promise.resolve(found);
    return Promise.reject(new TrilogError("no_such_topic", `Cannot use ${name}: no such topic`));
  }

  partitionCount(topic: string): number | null {
    return this.routing.topic(topic)?.partitions.length ?? null;
  }

  route(topic: string, partition: number): Promise<Route> {
    const found = this.routing.route(topic, partition);
    if (found !== null) return Promise.resolve(found);
    const text = `Cannot use partition ${partition} of ${topic}: there is no such partition`;
    return Promise.reject(new TrilogError("no_such_partition", text));
  }

  async askLeader<Request extends PartitionRequest, Answer>(
    route: Route,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Answer> {
    const { groupId, epoch, address } = route;
    const group = this.reach.groupNames.indexOf(groupId);
    const full = { ...request, groupId, epoch } as unknown as Request;
    const params = method.request.encode(full);
    const name = `${groupId}/${method.name}`;
    const reply = await this.reach.call(this.process, address, name, params);
    this.routing.succeeded(route);
    const answer = method.answer.decode(reply, method.name);
    if ("batch" in request) {
      const header = readBatchHeader(request.batch as Uint8Array);
      this.observations[group].answers.push({ header, answer: answer as ProduceAnswer });
    }
    return answer;
  }

  /** The next request for a group goes to any node. */
  wander(group: number): void {
    this.routing.moved(this.reach.groupNames[group], this.random.pick(this.reach.addresses), 0);
  }

  noteFailure(route: Route, error: TrilogError): number | null {
    const advice = this.routing.failed(route, error);
    return advice.kind === "give_up" ? null : advice.delayMs;
  }
}

function topicOf({ groupNames, addresses }: Reach): TopicMetadata {
  return {
    name: TOPIC,
    settings: { retentionBytes: 0, retentionMs: 0 },
    partitions: groupNames.map((groupId, partition) => ({
      partition,
      groupId,
      epoch: 0,
      replicas: addresses,
      leader: null,
      leaderTerm: 0,
    })),
  };
}

export class QueueClient implements SimClient {
  private readonly access: Access;
  private readonly producer: Producer;
  private prepared = false;
  private stopping = false;
  private asking = false;
  private underWay = 0;
  private messages = 0;

  constructor(
    private readonly process: SimProcess,
    private readonly observations: readonly PartitionObservations[],
    private readonly reach: Reach,
    private readonly random: Prng,
    private readonly habits: ClientHabits = PATIENT,
    /** Whether messages have keys. */
    private readonly isKeyed = false,
  ) {
    this.access = new Access(process, observations, reach, random.fork());
    this.producer = new Producer(this.access, {
      batchBytes: random.pick([100, 1_000, 65_536]),
      deliveryMs: random.pick([1_000, 4_000, 120_000]),
    });
  }

  get busy(): boolean {
    return this.asking || this.underWay > 0;
  }

  start(): void {
    if (this.stopping) return;
    this.process.after(this.random.between(1, 40), "client", () => {
      this.asking = true;
      this.act(drawGroup(this.random, this.habits, this.observations.length)).then(() => {
        this.asking = false;
        this.start();
      });
    });
  }

  stop(): void {
    this.stopping = true;
  }

  /** One more message is acknowledged, and read at the offset of its acknowledgement. */
  async prove(group: number): Promise<void> {
    await this.prepare();
    let offset: number | null = null;
    while (offset === null) offset = await this.send(group);
    for (;;) {
      const answer = await this.fetch(group, offset, "linearizable");
      if (answer !== null && answer.batches.length > 0) return;
      await sleep(this.access.clock, 1);
    }
  }

  private async act(group: number): Promise<void> {
    await this.prepare();
    const { random, habits } = this;
    const observed = this.observations[group];
    if (happens(random, habits.wandering)) this.access.wander(group);
    const what = random.next();
    if (what < 0.6) {
      const count = random.between(1, Math.max(4, habits.burst));
      for (let at = 0; at < count && this.underWay < MOST_UNDER_WAY; at += 1) void this.send(group);
    } else if (what < 0.85) {
      const offset = random.between(Math.max(0, observed.knownEnd - 20), observed.knownEnd);
      await this.fetch(group, offset, random.pick(["committed", "linearizable"]));
    } else await this.consume(group, random.pick(CONSUMER_GROUPS));
  }

  private async prepare(): Promise<void> {
    if (this.prepared) return;
    await this.producer.prepare(TOPIC);
    this.prepared = true;
  }

  /** Gives a message away; resolves with its offset, or null when that failed. */
  private send(group: number): Promise<number | null> {
    const observed = this.observations[group];
    this.messages += 1;
    const producer = this.process.name;
    const value = `${producer}-${this.messages}@${group}${"x".repeat(this.random.below(300))}`;
    const knownBefore = observed.knownEnd;
    const sent: SentAfter = { producer, value, knownBefore, outcome: "waiting", offset: -1 };
    observed.sent.push(sent);
    this.underWay += 1;
    return new Promise((resolve) => {
      const message = this.isKeyed ? keyedMessage(value, this.messages) : { value: utf8(value) };
      this.producer.enqueue(TOPIC, { ...message, partition: group }, (error, delivered) => {
        this.underWay -= 1;
        if (delivered === null) {
          sent.outcome = error!.outcomeUnknown ? "unknown" : "refused";
          return resolve(null);
        }
        sent.outcome = "acknowledged";
        sent.offset = delivered.offset;
        observed.knownEnd = Math.max(observed.knownEnd, delivered.offset + 1);
        resolve(sent.offset);
      });
    });
  }

  private async fetch(
    group: number,
    offset: number,
    isolation: Isolation,
  ): Promise<FetchAnswer | null> {
    const observed = this.observations[group];
    const knownBefore = observed.knownEnd;
    const request = { offset, maxBytes: 2_000, minBytes: 1, maxWaitMs: 20, isolation };
    const answer = await this.attempt(group, fetchMethod, request);
    if (answer === null) return null;
    const highestAfter = this.reach.highest(group);
    observed.fetches.push({ offset, isolation, knownBefore, highestAfter, answer });
    observed.knownEnd = Math.max(observed.knownEnd, answer.endOffset);
    return answer;
  }

  /** Takes a partition over for a consumer group and commits offsets, perhaps too late. */
  private async consume(group: number, consumers: string): Promise<void> {
    const observed = this.observations[group];
    const generation = observed.generation += 1;
    const member = this.process.name;
    const claimant = { group: consumers, generation, member };
    // The reference model finds a command by its text, so its fields are in the order of its codec.
    const claim = { kind: "claim", group: consumers, born: 0, generation, member } as const;
    if (!await this.keep(group, claim)) return;
    if (this.random.chance(0.3)) await sleep(this.access.clock, this.random.between(1, 50));
    const from = this.random.between(0, observed.knownEnd);
    const to = Math.min(observed.knownEnd, from + this.random.below(10));
    for (let offset = from; offset <= to; offset += 1) {
      if (!await this.keep(group, { kind: "commit", ...claimant, offset })) return;
    }
  }

  private async keep(group: number, command: Position["command"]): Promise<boolean> {
    const { kind, ...request } = command;
    const answer = kind === "claim"
      ? await this.attempt(group, claimMethod, request as CommandOf<"claim">)
      : await this.attempt(group, commitMethod, request as CommandOf<"commit">);
    if (answer === null) return false;
    this.observations[group].positions.push({ command, offset: answer.offset });
    return true;
  }

  /** One attempt at the broker that the client takes for the leader; null when it failed. */
  private async attempt<Request extends PartitionRequest, Answer>(
    group: number,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Answer | null> {
    const route = await this.access.route(TOPIC, group);
    try {
      return await this.access.askLeader(route, method, request);
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
      this.access.noteFailure(route, thrown);
      return null;
    }
  }
}
