/** This module runs the HTTP API in front of a simulated cluster, with injected faults. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { LoginAttempts } from "../../../lib/consensus/net/handshake/login_attempts.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import type { ServedPartition } from "../../../lib/broker/served_partition.ts";
import { Client } from "../../../lib/client/client.ts";
import { Admission } from "../../../lib/gateways/http/server/admission.ts";
import { HttpApi } from "../../../lib/gateways/http/api.ts";
import type { HttpRequest } from "../../../lib/gateways/http/message.ts";
import type { Observation } from "../../../lib/gateways/http/routes/observation.ts";
import { alterTopicMethod } from "../../../lib/protocol/mod.ts";
import type { DeploymentOptions } from "../../../lib/verify/sim/deployment/options.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { FaultyClient } from "./faulty_client.ts";
import { registrationHandlers } from "../../../lib/gateways/registrations/routes.ts";

export interface ApiResponse {
  readonly http: number;
  readonly headers: Readonly<Record<string, string>>;
  // deno-lint-ignore no-explicit-any
  readonly [field: string]: any;
}

export interface RequestDetails {
  readonly body?: string | Uint8Array;
  readonly authorization?: string;
  readonly headers?: HttpRequest["headers"];
  readonly signal?: AbortSignal;
  readonly stopSignal?: () => AbortSignal;
  readonly from?: string;
}

const observation: Observation = {
  name: "m1",
  ready: () => Promise.resolve(),
  metrics: () => Promise.resolve([]),
};

interface ApiOptions {
  readonly token?: string;
  readonly clusterId?: () => string | null;
  readonly observation?: Partial<Observation>;
  /** Whether the API runs beside the first broker. */
  readonly hasWitness?: boolean;
  readonly access?: Access;
  readonly cluster?: Partial<DeploymentOptions>;
  /** The highest feature level that the servers support. */
  readonly level?: number;
}

/** The requests that are running in each cluster, during which its virtual time advances. */
const running = new WeakMap<VirtualCluster, { count: number; isAdvancing: boolean }>();

export class Api {
  readonly api: HttpApi;

  /** Starts a new cluster with an API in front of it. */
  static async start(options: ApiOptions = {}): Promise<Api> {
    const shape = { managers: 1, brokers: 1, ...options.cluster };
    const cluster = await VirtualCluster.start(1, shape, options.level);
    const { caller, options: { clock, random, newIdentity } } = cluster.deployment.managers[0]
      .server!;
    const bootstrap = cluster.deployment.managers.map(({ address }) => address);
    const client = Client.unconnected({
      bootstrap,
      caller,
      clock,
      random,
      newRequestId: newIdentity,
    });
    return new Api(options, cluster, new FaultyClient(client));
  }

  private constructor(
    options: ApiOptions,
    readonly cluster: VirtualCluster,
    readonly client: FaultyClient,
  ) {
    const { access = new Access(true) } = options;
    this.api = new HttpApi({
      registrationHandlers,
      client,
      managers: client.managers,
      observation: { ...observation, ...options.observation },
      witness: options.hasWitness ? cluster.deployment.brokers[0].broker! : undefined,
      logger: silentLogger,
      admission: new Admission({
        token: options.token ?? "",
        access,
        attempts: new LoginAttempts(client.clock),
      }),
      hostNames: new Set(["queue.example"]),
      ...options.clusterId && { clusterId: options.clusterId },
    });
  }

  /** Returns the API of another manager of the same cluster. */
  another(): Api {
    return new Api({}, this.cluster, this.client);
  }

  get metadata() {
    return this.cluster.deployment.metadata!;
  }

  /** Returns the replicas of a partition, with the leader first. */
  replicasOf(topic: string, partition: number): ServedPartition[] {
    return this.cluster.deployment.brokers
      .flatMap(({ broker }) => broker!.servedReplica(topic, partition) as ServedPartition ?? [])
      .sort((left, right) => Number(right.replica.isLeader) - Number(left.replica.isLeader));
  }

  /** Advances virtual time until `work` settles. Unlike `cluster.settle`, calls may overlap. */
  settle<T>(work: Promise<T>): Promise<T> {
    const state = running.getOrInsert(this.cluster, { count: 0, isAdvancing: false });
    const advance = async () => {
      state.isAdvancing = true;
      while (state.count > 0) await this.cluster.until("a response", () => state.count === 0);
      state.isAdvancing = false;
    };
    state.count += 1;
    if (!state.isAdvancing) void advance();
    return work.finally(() => state.count -= 1);
  }

  sleep(delayMs: number): Promise<void> {
    return this.settle(sleep(this.client.clock, delayMs));
  }

  /** Sends a request such as `GET /path?query` and returns the raw response. */
  async raw(
    line: string,
    { body = "", authorization, headers, signal, stopSignal, from = "127.0.0.1:1" }:
      RequestDetails = {},
  ) {
    const [method, url] = line.split(" ");
    const [path, query = ""] = url.split("?");
    return await this.settle(this.api.handle({
      from,
      method,
      path,
      query,
      headers: { ...(authorization === undefined ? {} : { authorization }), ...headers },
      body: typeof body === "string" ? utf8(body) : body,
      stopSignal,
      signal: signal ?? new AbortController().signal,
    }));
  }

  /** Sends a request with JSON parameters and returns the parsed response. */
  async ask(line: string, parameters?: object, details: RequestDetails = {}): Promise<ApiResponse> {
    const body = parameters === undefined ? "" : JSON.stringify(parameters);
    const { status, headers, body: text } = await this.raw(line, { body, ...details });
    assertEquals(headers["content-type"], "application/json");
    return { http: status, headers, ...JSON.parse(text) };
  }

  /** Returns the HTTP status that a client gets for the list of topics. */
  async admits(details?: RequestDetails): Promise<number> {
    return (await this.ask("GET /topics", undefined, details)).http;
  }

  /** Sends a request that must succeed, and returns the fields of its response. */
  async done(line: string, parameters: object): Promise<ApiResponse> {
    const response = await this.ask(line, parameters);
    assertEquals([response.http, response.status], [200, "success"], JSON.stringify(response));
    return response;
  }

  /** Sends a request that must fail, and returns its HTTP status and error code. */
  async refused(
    line: string,
    parameters?: object,
    details?: RequestDetails,
  ): Promise<[number, string]> {
    const { http, status, code, message } = await this.ask(line, parameters, details);
    assertEquals([status, typeof message], ["failure", "string"]);
    return [http, code];
  }

  /** Asserts that a request fails with this HTTP status and error code. */
  async assertFails(
    http: number,
    code: string,
    line: string,
    parameters?: object,
    details?: RequestDetails,
  ): Promise<void> {
    assertEquals(await this.refused(line, parameters, details), [http, code], line);
  }

  async topic(name: string, partitions = 1): Promise<void> {
    await this.done("POST /topics", { name, number_of_partitions: partitions });
  }

  async addPartitions(name: string, partitions: number): Promise<void> {
    const unchanged = { retentionBytes: null, retentionMs: null };
    const request = { requestId: this.client.newRequestId(), name, partitions, ...unchanged };
    await this.settle(this.client.managers.request(alterTopicMethod, request, 10_000));
  }

  async producer(topic: string): Promise<number> {
    return (await this.done("POST /producer/register", { topic })).producer_id;
  }

  async consumer(topic: string, partition?: number): Promise<number> {
    return (await this.done("POST /consumer/register", { topic, partition })).consumer_id;
  }

  /** Produces a message and returns `PARTITION@OFFSET`. */
  async produce(topic: string, id: number, message: string, more: object = {}): Promise<string> {
    const parameters = { topic, producer_id: id, message, ...more };
    const { partition, offset } = await this.done("POST /producer/produce", parameters);
    return `${partition}@${offset}`;
  }

  /** Consumes a message and returns the whole response. */
  next(topic: string, id: number, more: object = {}): Promise<ApiResponse> {
    return this.done("GET /consumer/consume", { topic, consumer_id: id, ...more });
  }

  /** Consumes a message and returns `MESSAGE PARTITION@OFFSET`, or null. */
  async consume(topic: string, id: number, more: object = {}): Promise<string | null> {
    const { message, partition, offset } = await this.next(topic, id, more);
    return message === null ? null : `${message} ${partition}@${offset}`;
  }

  /** Consumes and returns all remaining messages. */
  async drain(topic: string, id: number): Promise<string[]> {
    const messages: string[] = [];
    for (let next = await this.consume(topic, id); next !== null;) {
      messages.push(next.split(" ")[0]);
      next = await this.consume(topic, id);
    }
    return messages;
  }
}
