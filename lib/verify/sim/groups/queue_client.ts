/**
 * This module implements a client of the simulated queue. It produces with the client library's
 * producer, fetches them, and records the responses.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { sleep } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import { readBatchHeader } from "../../../protocol/batch/batch_header.ts";
import type { PartitionAccess, PartitionRequest } from "../../../client/connection/access.ts";
import { Producer } from "../../../client/producer/producer.ts";
import {
  fetchMethod,
  type FetchResponse,
  type Isolation,
  type ProduceResponse,
  type TopicMetadata,
} from "../../../protocol/mod.ts";
import type { Method } from "../../../protocol/method.ts";
import { type Route, Routing } from "../../../client/connection/routing.ts";
import { SimClock } from "../clock.ts";
import { type ClientBehavior, DEFAULT_CLIENT_BEHAVIOR } from "../options.ts";
import type { SimProcess } from "../process.ts";
import type { PartitionObservations, TrackedMessage } from "./queue_audit.ts";
import { keyedMessage } from "./queue_compaction.ts";
import type { ClusterAccess, SimClient } from "./system.ts";
import { drawGroup, drawIfPossible } from "./workload.ts";

/** The topic whose partitions are the simulated Raft groups. */
export const TOPIC = "events";

/** The maximum number of messages that a client has in flight. */
const MAX_IN_FLIGHT = 30;

/** The client library's view of the simulated cluster, whose metadata never changes. */
export class SimPartitionAccess implements PartitionAccess {
  readonly clock: SimClock;
  private readonly routing: Routing;

  constructor(
    private readonly process: SimProcess,
    private readonly observations: readonly PartitionObservations[],
    private readonly cluster: ClusterAccess,
    readonly random: Prng,
  ) {
    this.clock = new SimClock(process);
    this.routing = new Routing(random);
    this.routing.update({
      clusterId: TOPIC,
      version: 1,
      topics: [topicOf(cluster)],
      brokers: cluster.addresses.map((address) => ({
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
    const { raftGroupId, epoch, address } = route;
    const group = this.cluster.groupNames.indexOf(raftGroupId);
    const fullRequest = { ...request, raftGroupId, epoch } as unknown as Request;
    const params = method.request.encode(fullRequest);
    const name = `${raftGroupId}/${method.name}`;
    const reply = await this.cluster.call(this.process, address, name, params);
    this.routing.succeeded(route);
    const response = method.answer.decode(reply, method.name);
    if ("batch" in request) {
      const header = readBatchHeader(request.batch as Uint8Array);
      this.observations[group].produceResponses.push({
        header,
        response: response as ProduceResponse,
      });
    }
    return response;
  }

  /** Routes the next request for a group to a random node. */
  forgetLeader(group: number): void {
    this.routing.recordLeader(
      this.cluster.groupNames[group],
      this.random.pick(this.cluster.addresses),
      0,
    );
  }

  noteFailure(route: Route, error: TrilogError): number | null {
    const advice = this.routing.failed(route, error);
    return advice.kind === "give_up" ? null : advice.delayMs;
  }
}

function topicOf({ groupNames, addresses }: ClusterAccess): TopicMetadata {
  return {
    name: TOPIC,
    settings: { retentionBytes: 0, retentionMs: 0 },
    partitions: groupNames.map((raftGroupId, partition) => ({
      partition,
      raftGroupId,
      epoch: 0,
      replicas: addresses,
      leader: null,
      leaderTerm: 0,
    })),
  };
}

export class QueueClient implements SimClient {
  private readonly access: SimPartitionAccess;
  private readonly producer: Producer;
  private prepared = false;
  private stopping = false;
  private isRequesting = false;
  private inFlight = 0;
  private messages = 0;

  constructor(
    private readonly process: SimProcess,
    private readonly observations: readonly PartitionObservations[],
    private readonly cluster: ClusterAccess,
    private readonly random: Prng,
    private readonly clientBehavior: ClientBehavior = DEFAULT_CLIENT_BEHAVIOR,
    /** Whether messages have keys. */
    private readonly isKeyed = false,
  ) {
    this.access = new SimPartitionAccess(process, observations, cluster, random.fork());
    this.producer = new Producer(this.access, {
      batchBytes: random.pick([100, 1_000, 65_536]),
      deliveryMs: random.pick([1_000, 4_000, 120_000]),
    });
  }

  get busy(): boolean {
    return this.isRequesting || this.inFlight > 0;
  }

  start(): void {
    if (this.stopping) return;
    this.process.after(this.random.between(1, 40), "client", () => {
      this.isRequesting = true;
      this.runRandomOperation(drawGroup(this.random, this.clientBehavior, this.observations.length))
        .then(
          () => {
            this.isRequesting = false;
            this.start();
          },
        );
    });
  }

  stop(): void {
    this.stopping = true;
  }

  /** Sends one more message until it is acknowledged, and reads it at the acknowledged offset. */
  async verifyProgress(group: number): Promise<void> {
    await this.prepare();
    let offset: number | null = null;
    while (offset === null) offset = await this.send(group);
    for (;;) {
      const response = await this.fetch(group, offset, "linearizable");
      if (response !== null && response.batches.length > 0) return;
      await sleep(this.access.clock, 1);
    }
  }

  private async runRandomOperation(group: number): Promise<void> {
    await this.prepare();
    const { random, clientBehavior } = this;
    const observed = this.observations[group];
    if (drawIfPossible(random, clientBehavior.forgetLeaderProbability)) {
      this.access.forgetLeader(group);
    }
    if (random.chance(0.65)) {
      const count = random.between(1, Math.max(4, clientBehavior.maxBurst));
      for (let at = 0; at < count && this.inFlight < MAX_IN_FLIGHT; at += 1) void this.send(group);
    } else {
      const offset = random.between(
        Math.max(0, observed.highestSeenEndOffset - 20),
        observed.highestSeenEndOffset,
      );
      await this.fetch(group, offset, random.pick(["committed", "linearizable"]));
    }
  }

  private async prepare(): Promise<void> {
    if (this.prepared) return;
    await this.producer.prepare(TOPIC);
    this.prepared = true;
  }

  /** Sends a message, and resolves with its offset, or with null if the send failed. */
  private send(group: number): Promise<number | null> {
    const observed = this.observations[group];
    this.messages += 1;
    const producer = this.process.name;
    const value = `${producer}-${this.messages}@${group}${"x".repeat(this.random.below(300))}`;
    const endOffsetAtStart = observed.highestSeenEndOffset;
    const sent: TrackedMessage = {
      producer,
      value,
      endOffsetAtStart,
      outcome: "waiting",
      offset: -1,
    };
    observed.sent.push(sent);
    this.inFlight += 1;
    return new Promise((resolve) => {
      const message = this.isKeyed ? keyedMessage(value, this.messages) : { value: utf8(value) };
      this.producer.enqueue(TOPIC, { ...message, partition: group }, (error, delivered) => {
        this.inFlight -= 1;
        if (delivered === null) {
          sent.outcome = error!.outcomeUnknown ? "unknown" : "refused";
          return resolve(null);
        }
        sent.outcome = "acknowledged";
        sent.offset = delivered.offset;
        observed.highestSeenEndOffset = Math.max(
          observed.highestSeenEndOffset,
          delivered.offset + 1,
        );
        resolve(sent.offset);
      });
    });
  }

  private async fetch(
    group: number,
    offset: number,
    isolation: Isolation,
  ): Promise<FetchResponse | null> {
    const observed = this.observations[group];
    const endOffsetAtStart = observed.highestSeenEndOffset;
    const request = { offset, maxBytes: 2_000, minBytes: 1, maxWaitMs: 20, isolation };
    const response = await this.attempt(group, fetchMethod, request);
    if (response === null) return null;
    const appliedIndexAtEnd = this.cluster.highestApplied(group);
    observed.fetches.push({ offset, isolation, endOffsetAtStart, appliedIndexAtEnd, response });
    observed.highestSeenEndOffset = Math.max(observed.highestSeenEndOffset, response.endOffset);
    return response;
  }

  /**
   * Makes one attempt at the broker that the client believes to be the leader. Resolves with null
   * if it failed.
   */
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
