/**
 * This module provides one server with users on virtual time, and those users' connections in all
 * three protocols. The administrator is `root`, and the password of a new user is its name.
 */

import { assert, assertEquals, fail } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { clientToken } from "../../../lib/consensus/net/handshake/keys.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import type { Broker } from "../../../lib/broker/broker.ts";
import type { PartitionRequest } from "../../../lib/client/connection/access.ts";
import { Client } from "../../../lib/client/client.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import type { HttpRequest, HttpResponse } from "../../../lib/gateways/http/message.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { ClusterApi } from "../../../lib/server/cluster_api.ts";
import { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { RawKafkaClient } from "../../gateways/kafka/client.ts";

export const DEADLINE_MS = 30_000;

export type HttpParameters = Readonly<Record<string, string | number>>;

/** The connections of one user. They stay open from their first use on. */
export class UserSession {
  readonly client: Client;
  private kafkaClient: Promise<RawKafkaClient> | null = null;
  private cookie: string | null = null;

  /** An empty name stands for a client that does not log in. */
  constructor(readonly cluster: SecuredCluster, readonly name: string, private password = name) {
    const { address, program: { clock, random, sockets } } = cluster;
    const login = name === "" ? {} : { user: name, password };
    const newRequestId = () => cluster.newName();
    const options = { clock, random: random.fork(), sockets, newRequestId, ...login };
    this.client = Client.unconnected({ bootstrap: [address], ...options });
  }

  /** Calls a native method once, without retrying. */
  ask<Request, Reply>(method: protocol.Method<Request, Reply>, request: Request) {
    return this.client.askServer(this.cluster.address, method, request, DEADLINE_MS);
  }

  /** Sends a request to the coordinator of a group or transactional id. */
  callCoordinator<Request extends PartitionRequest, Reply>(
    name: string,
    method: protocol.Method<Request, Reply>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Reply> {
    return this.ask(method, { ...this.cluster.coordinatorOf(name), ...request } as Request);
  }

  /** Sends the request of a new worker. By default it asks for no jobs. */
  work(group: string, topics: readonly string[], more: Partial<protocol.WorkRequest> = {}) {
    const worker = this.cluster.newName();
    return this.callCoordinator(group, protocol.workMethod, {
      ...{
        group,
        topics,
        worker,
        client: "test",
        partitionRefs: null,
        immediate: null,
        progress: null,
        knowsSteps: true,
        knowsFailures: false,
        version: 0,
        isLibrary: false,
        fromEnd: false,
        results: [],
      },
      ...{ settings: protocol.UNCHANGED_SETTINGS, sequence: 0, maxJobs: 0, maxBytes: 1_000 },
      ...{ leased: [], maxWaitMs: 0, ...more },
    });
  }

  /** Joins a consumer group of the native protocol. */
  join(group: string, member: string, topics: readonly string[]) {
    return this.ask(protocol.joinGroupMethod, joinRequest(group, member, topics));
  }

  kafka(): Promise<RawKafkaClient> {
    return this.kafkaClient ??= this.newKafkaClient();
  }

  async newKafkaClient(): Promise<RawKafkaClient> {
    const client = await RawKafkaClient.connect(this.cluster.address, this.cluster.program.sockets);
    if (this.name !== "") assertEquals(await client.logIn(this.name, this.password), 0);
    return client;
  }

  /** Sends a request, such as `GET /topics`, in a browser session. */
  async http(
    route: string,
    parameters: HttpParameters = {},
    { headers = {}, signal = new AbortController().signal }: Partial<HttpRequest> = {},
  ): Promise<HttpResponse> {
    const [method, path] = route.split(" ");
    // A query string cannot hold an object.
    const { inBody = [], inQuery = [] } = Object.groupBy(
      Object.entries(parameters),
      ([, value]) => String(value).includes("[object Object]") ? "inBody" : "inQuery",
    );
    const query = String(
      new URLSearchParams(inQuery.map(([name, value]) => [name, String(value)])),
    );
    const text = inBody.length === 0 ? "" : JSON.stringify(Object.fromEntries(inBody));
    const body = new TextEncoder().encode(text);
    const request = { from: "127.0.0.1:1", method, path, query, body, signal };
    const { api } = this.cluster;
    if (this.cookie === null && this.name !== "") {
      const authorization = `Basic ${btoa(`${this.name}:${this.password}`)}`;
      const signIn = {
        method: "POST",
        path: "/session",
        query: "",
        headers: { authorization },
        body: new Uint8Array(),
      };
      this.cookie =
        (await api.handle({ ...request, ...signIn })).headers["set-cookie"].split(";")[0];
    }
    return await api.handle({ ...request, headers: { ...headers, cookie: this.cookie ?? "" } });
  }
}

export function joinRequest(group: string, member: string, topics: readonly string[]) {
  const session = { strategy: "range", sessionTimeoutMs: 300_000 } as const;
  return { group, member, topics, client: "test", returning: true, instance: null, ...session };
}

/** A grant as `trilog grant` takes it, such as `consume orders`. */
export type GrantText = `${protocol.Permission} ${string}`;

function grantOf(text: GrantText): protocol.Grant {
  const [right, topics] = text.split(" ");
  return { right: right as protocol.Permission, topics };
}

export class SecuredCluster {
  readonly address: string;
  readonly program: ClientProcess;
  readonly broker: Broker;
  readonly api: ClusterApi;
  readonly root: UserSession;
  private names = 0;
  private readonly remembered = new Map<string, Promise<unknown>>();

  private constructor(readonly time: VirtualCluster) {
    const { deployment, random } = time;
    const [machine] = deployment.brokers;
    this.address = machine.address;
    this.broker = machine.broker!;
    // Kafka clients may use SASL PLAIN only from this address.
    this.program = new ClientProcess(deployment, "127.0.0.1", random.fork());
    // Simulated servers have no token, but the HTTP API of a cluster with users needs one.
    const { process, access } = this.broker;
    const options = { ...process.options, token: clientToken(""), openToClients: true };
    this.api = new ClusterApi({
      process: Object.create(process, { options: { value: options } }),
      access,
      managers: [this.address],
      hostNames: [],
      operations: true,
    });
    this.root = new UserSession(this, "root");
  }

  /**
   * Runs a test on a new cluster with the topics `orders`, `other` and `dead`, and advances virtual
   * time meanwhile.
   */
  static async run(test: (cluster: SecuredCluster) => Promise<void>) {
    const growth = { initialMembers: 1 };
    const time = await VirtualCluster.start(1, { managers: 0, brokers: 1, growth });
    const cluster = new SecuredCluster(time);
    await time.settle(cluster.fill());
    await time.settle(test(cluster), 3_600_000);
  }

  private async fill(): Promise<void> {
    const grants = [grantOf("admin *")];
    const first = { requestId: "root", user: "root", verifiers: this.verifiers("root"), grants };
    await this.program.client.managers.request(protocol.addUserMethod, first, DEADLINE_MS);
    for (const topic of ["orders", "other", "dead"]) await this.createTopic(topic);
    await this.administer(protocol.createCoordinatorTopicMethod, { topics: [] });
    await this.waitForLeaders(protocol.COORDINATOR_TOPIC, protocol.COORDINATOR_PARTITIONS);
  }

  /** Returns a name that has not been used yet. */
  newName(): string {
    return `n${++this.names}`;
  }

  /** Returns the result of `make`, which runs only for the first call with this key. */
  once<T>(key: string, make: () => Promise<T>): Promise<T> {
    if (!this.remembered.has(key)) this.remembered.set(key, make());
    return this.remembered.get(key) as Promise<T>;
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.program.clock.after(delayMs, resolve));
  }

  verifiers(password: string) {
    return verifiersOf(password, () => utf8(this.newName().padEnd(16)), MIN_ITERATIONS);
  }

  /** Sends a request to the managers as `root`, and adds a request id. */
  administer<Request, Reply>(
    method: protocol.Method<Request, Reply>,
    fields: Omit<Request, "requestId">,
  ): Promise<Reply> {
    const request = { requestId: this.newName(), ...fields } as Request;
    return this.root.client.managers.request(method, request, DEADLINE_MS);
  }

  async addUser(user: string, ...grants: readonly GrantText[]): Promise<UserSession> {
    const fields = { user, verifiers: this.verifiers(user), grants: grants.map(grantOf) };
    await this.administer(protocol.addUserMethod, fields);
    return new UserSession(this, user);
  }

  async setGrant({ name: user }: UserSession, grant: GrantText, granted: boolean): Promise<void> {
    await this.administer(protocol.grantMethod, { user, grant: grantOf(grant), granted });
  }

  async removeUser({ name: user }: UserSession): Promise<void> {
    await this.administer(protocol.removeUserMethod, { user });
  }

  async changePassword({ name: user }: UserSession): Promise<void> {
    await this.administer(protocol.setPasswordMethod, { user, verifiers: this.verifiers("new") });
  }

  async createTopic(name: string, partitions = 1): Promise<void> {
    const settings = { retentionBytes: 0, retentionMs: 0 };
    await this.administer(protocol.createTopicMethod, { name, partitions, settings });
    await this.waitForLeaders(name, partitions);
  }

  async waitForLeaders(topic: string, partitions: number): Promise<void> {
    for (let partition = 0, waits = 0; partition < partitions;) {
      if (this.broker.servedReplica(topic, partition)?.replica.status().readReady) partition += 1;
      else await this.sleep(20);
      assert((waits += 1) < 1_000, `${topic} gets leaders`);
    }
  }

  async produce(topic: string, text: string, partition = 0): Promise<void> {
    await this.root.client.refresh();
    const producer = this.root.client.producer({ lingerMs: 0 });
    await producer.send(topic, { value: utf8(text), partition });
    await producer.stop();
  }

  /** Returns the fields that identify a partition in a native request. */
  partition(topic = "orders", index = 0): PartitionRequest {
    const { raftGroupId, epoch } = this.broker.servedReplica(topic, index) ??
      fail(`${topic} is missing`);
    return { raftGroupId, epoch };
  }

  coordinatorOf(name: string): PartitionRequest {
    return this.partition(protocol.COORDINATOR_TOPIC, coordinatorPartitionOf(name));
  }

  /** Returns the id by which Kafka clients identify a topic. */
  async topicId(name: string): Promise<string> {
    const { topics } = await (await this.root.kafka()).ask("Metadata", 12, { topics: [{ name }] });
    return topics[0].topicId;
  }
}
