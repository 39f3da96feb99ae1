/** This module provides a cluster on virtual time, and sends requests of which it keeps a copy. */

import { assert } from "@std/assert";
import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { isTemporary, toTrilogError, TrilogError } from "../../../../lib/base/errors.ts";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { MIN_ITERATIONS } from "../../../../lib/consensus/net/handshake/credentials.ts";
import { clientToken } from "../../../../lib/consensus/net/handshake/keys.ts";
import { verifiersOf } from "../../../../lib/consensus/net/handshake/scram.ts";
import type { Caller } from "../../../../lib/consensus/net/rpc_client.ts";
import { Client } from "../../../../lib/client/client.ts";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import * as protocol from "../../../../lib/protocol/mod.ts";
import { ClusterApi } from "../../../../lib/server/cluster_api.ts";
import { ClientProcess } from "../../../../lib/verify/sim/deployment/clients.ts";
import type { VirtualCluster } from "../../../support/virtual_cluster.ts";
import { jsonRequest } from "../../../gateways/sqs/requests.ts";

const deadlineMs = 20_000;
/** A server that does not hold a change has carried it out by then. */
const PATIENCE_MS = 60;

/** A native method, or a route such as `POST /groups/{group}/pause`. */
export type Operation = protocol.Method<unknown, unknown> | string;

export interface Release {
  /** Otherwise the copy counts as just sent, so that its age cannot hide a fault of a table. */
  readonly keepsAge?: boolean;
  /** The retry shares no id with the copy, whose caller leaves soon after its arrival. */
  readonly isAbandoned?: boolean;
}

/** Delivers a held attempt, and returns "done" or the code of its error. */
export type Copy = () => Promise<string>;

export function nameOf(operation: Operation): string {
  return typeof operation === "string" ? operation : operation.name;
}

export function verifiers(password: string) {
  return verifiersOf(password, () => utf8(password.padEnd(16)), MIN_ITERATIONS);
}

function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(() => "done", (thrown) => toTrilogError(thrown).code);
}

export class Stage {
  client: Client;
  /** The fields of each held request, by the name of its case. */
  readonly fields = new Map<string, Record<string, unknown>>();
  /** This client may call the methods that are for servers only. */
  private readonly peer: Client;
  private readonly apis = new WeakMap<object, ClusterApi>();
  private login = {};
  private ids = 0;

  constructor(readonly time: VirtualCluster) {
    const { client, clock, random } = time.program;
    this.client = client;
    this.peer = Client.unconnected({
      bootstrap: this.time.deployment.peers.map(({ address }) => address),
      caller: { call: (...call) => this.servers[0].server!.caller.call(...call) },
      ...{ clock, random, newRequestId: () => this.newId() },
    });
  }

  get servers() {
    return this.time.deployment.brokers.filter(({ running }) => running);
  }

  newId(): string {
    return `n${++this.ids}`;
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.time.program.clock, delayMs);
  }

  async requireLogins(): Promise<void> {
    const login = { user: "root", password: "root" };
    const grants = [{ right: "admin", topics: "*" }];
    await this.send(protocol.addUserMethod, "root", { verifiers: verifiers("root"), grants });
    this.client = new ClientProcess(this.time.deployment, "root", this.time.random, login).client;
    await this.sleep(1_000);
    const authorization = `Basic ${btoa("root:root")}`;
    const { headers } = await this.http("POST /session", "", {}, { authorization });
    this.login = { cookie: headers["set-cookie"].split(";")[0] };
  }

  /** Sends a request, which must succeed. Its topic, group, user and key are all called `name`. */
  // deno-lint-ignore no-explicit-any
  async send(operation: Operation, name: string, fields: object = {}): Promise<any> {
    if (typeof operation === "string") return bodyOf(await this.http(operation, name, fields));
    const client = this.clientFor(operation);
    const names = { name, topic: name, group: name, user: name };
    const request = { requestId: this.newId(), consistency: "linearizable", ...names, ...fields };
    if (operation.name.startsWith("manager.")) {
      return await client.managers.request(operation, request, deadlineMs);
    }
    const subject = client === this.peer ? protocol.sqsGroupOf(name) : name;
    const [topic, partition] = operation.name.startsWith("broker.")
      ? [name, 0]
      : [protocol.COORDINATOR_TOPIC, coordinatorPartitionOf(subject)];
    return await client.partitionRequest(topic, partition, operation, request, { deadlineMs });
  }

  /** Like {@link send}, but returns the code of a refusal. */
  read(operation: Operation, name: string, fields: object = {}): Promise<unknown> {
    return this.send(operation, name, fields).catch((thrown) => {
      if (!toTrilogError(thrown).code.startsWith("no_such_")) throw thrown;
      return toTrilogError(thrown).code;
    });
  }

  async sqs(action: string, input: object) {
    return bodyOf(await this.api(0).handle(jsonRequest(action, input)));
  }

  /** Holds the first attempt of a request back, and finishes its retry. */
  async hold(operation: Operation, name: string, fields: object, release: Release) {
    if (typeof operation === "string") return await this.holdHttp(operation, name, fields, release);
    const rpc: Caller = this.clientFor(operation)["rpc"];
    const { call } = rpc;
    let copy: Copy | undefined;
    rpc.call = (...sent) => {
      if (sent[1] !== operation.name) return call.apply(rpc, sent);
      rpc.call = call;
      copy = this.copyOf(rpc, sent, release);
      const code = release.isAbandoned ? "invalid_argument" : "connection_closed";
      return Promise.reject(new TrilogError(code, "The test holds this attempt"));
    };
    if (release.isAbandoned) await outcomeOf(this.send(operation, name, fields));
    const outcome = await outcomeOf(this.send(operation, name, fields));
    assert(copy, `no attempt was sent: ${outcome}`);
    return { copy, outcome };
  }

  private copyOf(rpc: Caller, sent: Parameters<Caller["call"]>, release: Release): Copy {
    const [, method, params, { attempt: first }] = sent;
    const sentAtMs = this.time.nowMs;
    return async () => {
      const ageMs = release.keepsAge ? this.time.nowMs - sentAtMs : 0;
      const attempt = release.isAbandoned ? undefined : first && { ...first, ageMs };
      for (const { address } of this.servers) {
        const options = { deadlineMs, attempt, signal: this.signal(release), skipsBackoff: true };
        const error = await rpc.call(address, method, params, options).then(
          () => null,
          toTrilogError,
        );
        if (error === null) return "done";
        if (!isTemporary(error) || this.servers.length === 1) return error.code;
      }
      throw new Error("the copy has reached no leader");
    };
  }

  private async holdHttp(route: string, name: string, fields: object, release: Release) {
    const id = this.newId();
    const nowMs = () => Math.round(this.servers[0].server!.calendar.wallMs());
    const headers = (isRetry: boolean, sentAtMs: number) =>
      release.isAbandoned ? {} : {
        "trilog-request-id": id,
        "trilog-retry": String(isRetry),
        "trilog-sent-at": String(sentAtMs),
      };
    const sentAtMs = nowMs();
    const copy: Copy = () => {
      const first = headers(false, release.keepsAge ? sentAtMs : nowMs());
      return outcomeOf(
        this.http(route, name, fields, first, this.signal(release), -1).then(bodyOf),
      );
    };
    const retry = this.http(route, name, fields, headers(true, sentAtMs));
    return { copy, outcome: await outcomeOf(retry.then(bodyOf)) };
  }

  private signal({ isAbandoned }: Release): AbortSignal {
    const controller = new AbortController();
    if (isAbandoned) this.time.program.clock.after(PATIENCE_MS, () => controller.abort());
    return controller.signal;
  }

  private clientFor({ name }: protocol.Method<unknown, unknown>): Client {
    return /_(queue|moves?|receive)$/.test(name) ? this.peer : this.client;
  }

  private http(
    route: string,
    name: string,
    fields: object,
    headers = {},
    signal = this.signal({}),
    server = 0,
  ) {
    const [method, path, query = ""] = route.replaceAll(/\{\w+\}/g, name).split(/[ ?]/);
    const hasBody = method !== "GET" && method !== "DELETE";
    return this.api(server).handle({
      ...{ from: "127.0.0.1:1", method, path, signal },
      query: hasBody ? query : String(new URLSearchParams({ ...fields })),
      body: utf8(hasBody ? JSON.stringify(fields) : ""),
      headers: { "content-type": "application/json", ...this.login, ...headers },
    });
  }

  /** The simulator's own API has no token, and does not allow the dashboard's operations. */
  private api(server: number): ClusterApi {
    const { process, access } = this.servers.at(server)!.broker!;
    const options = { value: { ...process.options, token: clientToken("") } };
    return this.apis.getOrInsertComputed(process, () =>
      new ClusterApi({
        process: this.client !== this.time.program.client
          ? Object.create(process, { options })
          : process,
        managers: this.time.deployment.peers.map(({ address }) => address),
        ...{ access, hostNames: [], operations: true },
      }));
  }
}

function bodyOf({ status, body }: { readonly status: number; readonly body: string }) {
  const fields = JSON.parse(body || "{}");
  if (status >= 400) throw new TrilogError(fields.code ?? "internal", body);
  return fields;
}
