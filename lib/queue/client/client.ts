/**
 * A client of the queue. It caches topics and partition leaders, and sends each request to the right
 * server until it is answered.
 *
 * A closed client refuses calls for good, so that no loop of retries keeps its program alive.
 */

import type { Clock } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { isNewer } from "../../base/levels.ts";
import type { Random } from "../../base/prng.ts";
import { gaveUp, refusal, Retry, within } from "../../base/retry.ts";
import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity, systemRandom } from "../../base/system_random.ts";
import { newCounters } from "../../consensus/net/counters.ts";
import { clientPolicy } from "../../consensus/net/handshake.ts";
import { type Credential, tokenCredential, userCredential } from "../../consensus/net/keys.ts";
import { MappedRpcClient } from "../../consensus/net/mapped_client.ts";
import type { Caller, RpcClient } from "../../consensus/net/rpc_client.ts";
import type { Sockets } from "../../consensus/net/socket.ts";
import { TlsSockets } from "../../consensus/net/tls.ts";
import type { PartitionPin, PartitionRequest, RequestBounds } from "./access.ts";
import { Consumer } from "./consumer.ts";
import type { ConsumerOptions } from "./consumer_options.ts";
import { GroupRequests } from "./group_requests.ts";
import { HomeRequests } from "./home_requests.ts";
import { LeaderWatch } from "./leader_watch.ts";
import { Managers, ofOneServer } from "./managers.ts";
import { MetadataCache } from "./metadata_cache.ts";
import { addressesOption } from "./options.ts";
import { Producer } from "./producer.ts";
import type { ProducerOptions } from "./producer_options.ts";
import { PartitionReader, type ReaderOptions } from "./partition_reader.ts";
import { askMethod, judgeFor } from "../protocol/calls.ts";
import { type ClusterMetadata, HOMES_TOPIC, type TopicMetadata } from "../protocol/mod.ts";
import type { Method } from "../protocol/method.ts";
import { publicAddressOf } from "./public_addresses.ts";
import { PartitionReads } from "./partition_reads.ts";
import { noSuchPartition, type Route, ROUTE_PAUSE_MS, Routing } from "./routing.ts";
import type { Transaction } from "./transaction.ts";
import { type TransactionOptions, Transactions } from "./transactions.ts";
import { Troubles } from "./troubles.ts";
import { Worker } from "./worker.ts";
import type { WorkOptions } from "./work_options.ts";

/** How to reach a cluster; all but `bootstrap` have defaults. */
export interface ClientOptions {
  /** Addresses (`host:port`) of some managers. */
  readonly bootstrap: readonly string[];
  /** The cluster's token, or the one for its clients, where it has one. */
  readonly token?: string;
  /** PEM text of the authority that signed the servers' certificates: connects by TLS. */
  readonly tlsCa?: string;
  /** User to log in as, instead of a token. */
  readonly user?: string;
  /** The user's password. */
  readonly password?: string;
  /**
   * What is proved, where neither token nor user says it.
   *
   * @internal
   */
  readonly credential?: Credential;
  /**
   * Connections of a server that the client is a part of, instead of its own.
   *
   * @internal
   */
  readonly caller?: Caller;
  /** Name for the servers' logs. */
  readonly name?: string;
  /** The system's clock, where it is not given. */
  readonly clock?: Clock;
  /** The system's randomness, where it is not given. */
  readonly random?: Random;
  /** Makes the ids by which repeated changes are recognised, where the system's do not serve. */
  readonly newRequestId?: () => string;
  /**
   * The machine's network, where it is not given.
   *
   * @internal
   */
  readonly sockets?: Sockets;
}

/** Time for a request that a person waits for, in milliseconds. */
export const REQUEST_MS = 5_000;
/** Longest time one attempt at a broker may take, beyond that for which the answer may be held back. */
const ATTEMPT_MS = 3_000;

/** A connection to a cluster: the way to its producers and consumers. */
export class Client {
  /** @internal */
  readonly clock: Clock;
  /** @internal */
  readonly random: Random;
  /** @internal */
  readonly managers: Managers;
  /**
   * Who coordinates consumer groups.
   *
   * @internal
   */
  readonly groups: GroupRequests;
  /**
   * Makes a new identity for a request that is to be recognised when it is repeated.
   *
   * @internal
   */
  readonly newRequestId: () => string;
  private readonly rpc: Caller;
  /** Its own connections; null where it uses a server's. */
  private readonly connections: RpcClient | null;
  private readonly routing: Routing;
  private readonly troubles: Troubles;
  private readonly metadata: MetadataCache;
  private readonly leaders: LeaderWatch;
  private readonly homes: HomeRequests;
  private readonly transactions: Transactions;

  private constructor(options: ClientOptions) {
    this.clock = options.clock ?? systemClock;
    this.random = options.random ?? systemRandom;
    this.newRequestId = options.newRequestId ?? randomIdentity;
    this.connections = options.caller === undefined ? this.connectionsWith(options) : null;
    this.rpc = this.connections ?? options.caller!;
    const bootstrap = addressesOption("bootstrap", options.bootstrap);
    this.managers = new Managers(this.rpc, this.clock, this.random, bootstrap);
    this.routing = new Routing(this.random);
    this.troubles = new Troubles((groupId) => this.routing.has(groupId));
    this.metadata = new MetadataCache(this.clock, this.random, this.managers, this.routing);
    this.leaders = new LeaderWatch(this.clock, this.rpc, this.routing);
    this.homes = new HomeRequests(this.clock, this);
    this.groups = new GroupRequests(this.clock, this);
    this.transactions = new Transactions(this);
  }

  /** Connections of its own, on which it proves what the options say. */
  private connectionsWith(options: ClientOptions): RpcClient {
    const { name = "client" } = options;
    // Partitions of another cluster may have the ids of this one's, and be those of other topics.
    const clusterId = () => this.routing.clusterId;
    return new MappedRpcClient({
      bootstrap: options.bootstrap,
      publicAddressOf,
      policy: clientPolicy(name, credentialOf(options), this.newRequestId, clusterId),
      clock: this.clock,
      random: this.random,
      counters: newCounters(),
      sockets: options.tlsCa === undefined
        ? options.sockets
        : new TlsSockets({ authorities: [options.tlsCa], certificate: null }),
    });
  }

  /**
   * A client that connects when it is first used. Throws `invalid_argument` as `connect` rejects.
   */
  static unconnected(options: ClientOptions): Client {
    return new Client(options);
  }

  /**
   * Connects and learns what servers there are. Rejects with `unavailable` when no manager answers
   * within `deadlineMs`, `unauthorized` when the token is wrong, or `invalid_argument` for options
   * that cannot be used.
   */
  static async connect(options: ClientOptions, deadlineMs = REQUEST_MS): Promise<Client> {
    const client = new Client(options);
    try {
      await client.metadata.first(deadlineMs);
      return client;
    } catch (error) {
      client.close();
      throw error;
    }
  }

  /** Why some partition that was asked for cannot be used just now, for people; null: all can. */
  get trouble(): string | null {
    return this.troubles.current;
  }

  /** Ends all requests and connections. */
  close(): void {
    this.leaders.close();
    this.connections?.close();
  }

  /** Sends messages to any topics; stop it before the client is closed. */
  producer(options: ProducerOptions = {}): Producer {
    return new Producer(this, options);
  }

  /** Consumes topics as a member of a group, which is made when its first member joins. */
  consumer(group: string, topics: readonly string[], options: ConsumerOptions = {}): Consumer {
    return new Consumer(this, group, topics, options);
  }

  /**
   * Works on the messages of topics one by one, each finished, retried or given up by itself. The
   * group is made when its first worker asks for a job.
   */
  work(topics: string | readonly string[], options: WorkOptions): Worker {
    return new Worker(this, typeof topics === "string" ? [topics] : topics, options);
  }

  /**
   * Commits messages for any partitions and a consumer's offsets atomically when `work` resolves, and
   * returns its result. If `work` rejects, the transaction is aborted and rejects with the same error.
   *
   * Only after `outcome_unknown` may a rejected transaction have been committed. `producer_fenced` means
   * that it timed out, or that another process has taken its `id`; in the second case this client can
   * never use that id again.
   */
  transaction<T>(
    work: (transaction: Transaction) => Promise<T>,
    options: TransactionOptions = {},
  ): Promise<T> {
    return this.transactions.run(work, options);
  }

  /** Reads one partition from an offset on. */
  reader(topic: string, partition: number, options: ReaderOptions): PartitionReader {
    return new PartitionReader(this, topic, partition, options);
  }

  /**
   * Fresh, linearizable metadata of all topics, brokers and managers.
   *
   * @internal
   */
  refresh(deadlineMs = REQUEST_MS): Promise<ClusterMetadata> {
    return this.metadata.all(deadlineMs);
  }

  /**
   * Brings the metadata of the topics in use up to date.
   *
   * @internal
   */
  latestMetadata(): Promise<void> {
    return this.metadata.latest(REQUEST_MS);
  }

  /**
   * The topic's partitions; asks the managers where it is not known here.
   *
   * @internal
   */
  topic(name: string): Promise<TopicMetadata> {
    return this.metadata.topic(name, REQUEST_MS);
  }

  /**
   * How many partitions a topic in use has, as far as is known; null where it is not known.
   *
   * @internal
   */
  partitionCount(topic: string): number | null {
    return this.metadata.partitionCount(topic);
  }

  /** The partition's first offset, its end, or the first message at or after a time. */
  offset(
    topic: string,
    partition: number,
    at: "earliest" | "latest" | "time",
    timeMs = 0,
  ): Promise<number> {
    const bounds = () => ({ deadlineMs: REQUEST_MS });
    return new PartitionReads(this, { topic, partition }, bounds).offset(at, timeMs);
  }

  /**
   * See `PartitionRequests`.
   *
   * @internal
   */
  async partitionRequest<Request extends PartitionRequest, Answer>(
    topic: string,
    partition: number,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
    { deadlineMs, signal, pin, group, mayRefuseRetry }: RequestBounds,
  ): Promise<Answer> {
    if (group !== undefined) {
      // Where that fails there is a reason, which the attempts below find out.
      const route = await this.pinnedRoute(topic, partition, pin).catch(() => null);
      const answer = route &&
        await this.homes.ask(group, { topic, partition, ...route }, method, request);
      if (answer !== null) return answer;
    }
    const retry = new Retry(this.clock, this.clock.monotonicMs() + deadlineMs);
    let route: Route | null = null;
    const ending = await retry.run(async (leftMs) => {
      route = null;
      const finding = this.pinnedRoute(topic, partition, pin);
      route = await within(this.clock, leftMs, finding, () => {
        const state = `no manager has named the leader of ${topic}/${partition} in time`;
        return new TrilogError("unavailable", `Cannot use partition: ${state}`);
      });
      const attemptMs = Math.min(retry.leftMs, heldMs(request) + ATTEMPT_MS);
      const answer = await this.askLeader(route, method, request, attemptMs)
        .catch((thrown) => {
          throw topic === HOMES_TOPIC ? ofHome(toTrilogError(thrown)) : thrown;
        });
      // Not before: the route may have been that of a topic which was deleted long ago.
      if (pin !== undefined) pin.groupId ??= route.groupId;
      return answer;
    }, (error) => {
      const withoutRouteMs = error.retryable ? ROUTE_PAUSE_MS : null;
      const pauseMs = route === null ? withoutRouteMs : this.noteFailure(route, error);
      return pauseMs !== null && signal?.aborted ? Infinity : pauseMs;
    });
    if (ending.kind === "answered") return ending.answer;
    const inDoubt = retry.mayHaveHappened && !method.isRead;
    const isRefused = ending.kind === "refused" && !(inDoubt && mayRefuseRetry);
    throw (isRefused ? refusal : gaveUp)(ending.error!, inDoubt);
  }

  /** @internal Where a request goes. Rejects with `topic_replaced` for a pin of another topic. */
  async pinnedRoute(
    topic: string,
    partition: number,
    pin: PartitionPin | undefined,
  ): Promise<Route> {
    const known = await this.route(topic, partition);
    if (isMeant(known, pin)) return known;
    // What is known here may be the topic before the one that is meant.
    await this.metadata.latest(REQUEST_MS);
    const latest = await this.route(topic, partition);
    if (isMeant(latest, pin)) return latest;
    const state = "its topic was deleted and another of that name was made";
    throw new TrilogError("topic_replaced", `Cannot go on in ${topic}/${partition}: ${state}`);
  }

  /** @internal */
  async route(topic: string, partition: number): Promise<Route> {
    const known = this.metadata.known(topic);
    const route = known === undefined ? null : this.routing.route(topic, partition);
    if (route !== null) return route;
    let { partitions } = await this.topic(topic);
    if (partitions[partition] === undefined) {
      await this.metadata.latest(REQUEST_MS);
      ({ partitions } = await this.topic(topic));
    }
    const fresh = this.routing.route(topic, partition);
    if (fresh !== null) return fresh;
    if (partitions[partition] === undefined) {
      throw noSuchPartition(topic, partition, partitions.length);
    }
    this.metadata.failed();
    const state = "none of its brokers is in the cluster at the moment";
    throw new TrilogError("unavailable", `Cannot use ${topic}/${partition}: ${state}`);
  }

  /** @internal */
  async askLeader<Request extends PartitionRequest, Answer>(
    route: Route,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
    deadlineMs: number,
  ): Promise<Answer> {
    const { groupId, epoch } = route;
    const full = { ...request, groupId, epoch } as unknown as Request;
    const params = method.request.encode(full);
    const judge = judgeFor(method, full);
    const options = { deadlineMs: Math.max(1, Math.ceil(deadlineMs)), judge };
    try {
      const call = this.rpc.call(route.address, method.name, params, options);
      const answer = await this.leaders.watch(route, heldMs(request), call);
      this.routing.succeeded(route);
      this.troubles.succeeded(groupId);
      return method.answer.decode(answer, method.name);
    } catch (thrown) {
      const { address } = route;
      const broker = { address, name: this.routing.brokerAt(address) };
      this.refuseLost(toTrilogError(thrown));
      const error = ofOneServer(address, toTrilogError(thrown));
      throw this.troubles.note(groupId, this.routing.labelOf(groupId), broker, error);
    }
  }

  /** Throws `wrong_cluster` after a broker's failure if another cluster has replaced this one. */
  private refuseLost(failure: TrilogError): void {
    // A server's own client keeps trying: the server itself is a part of the cluster.
    const lost = this.connections === null ? null : this.managers.loss.errorAfter(failure);
    if (lost === null) return;
    // The managers are asked again, because the cluster may return.
    this.metadata.failed();
    throw lost;
  }

  /**
   * One attempt at any server.
   *
   * @internal
   */
  askServer<Request, Answer>(
    address: string,
    method: Method<Request, Answer>,
    request: Request,
    deadlineMs: number,
  ): Promise<Answer> {
    return askMethod(this.rpc, address, method, request, deadlineMs);
  }

  /** @internal */
  noteFailure(route: Route, error: TrilogError): number | null {
    const advice = this.routing.failed(route, error);
    if (advice.kind === "give_up") return null;
    // The next attempt must not wait for managers that may be away themselves.
    if (advice.refresh) this.metadata.failed();
    return advice.delayMs;
  }
}

/** How long the leader may hold the answer to a request back, in milliseconds. */
function heldMs(request: object): number {
  return "maxWaitMs" in request && typeof request.maxWaitMs === "number" ? request.maxWaitMs : 0;
}

/** Where there are homes the cluster has their level: a broker that lacks it is just being replaced. */
function ofHome(error: TrilogError): TrilogError {
  if (!isNewer(error)) return error;
  const { message } = error;
  return new TrilogError("unavailable", message, { retryable: true, answered: true, cause: error });
}

/** Whether a route leads to the pinned partition; without a pin every one does. */
function isMeant({ groupId }: Route, pin: PartitionPin | undefined): boolean {
  return (pin?.groupId ?? groupId) === groupId;
}

function credentialOf({ user, password = "", token = "", credential }: ClientOptions): Credential {
  if (user !== undefined) return userCredential(user, password);
  return credential ?? tokenCredential(token);
}
