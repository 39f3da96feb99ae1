/**
 * This module runs the HTTP API in front of a simulated cluster on virtual time. It checks every
 * response against the declaration of its route, so each test also tests `/openapi.json`.
 */

import { assertEquals, fail } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import type { Declaration } from "../../../lib/gateways/http/schema/declaration.ts";
import type { HttpRequest } from "../../../lib/gateways/http/message.ts";
import { failureSchema, successSchema } from "../../../lib/gateways/http/schema/openapi.ts";
import { ROUTES } from "../../../lib/gateways/http/schema/reference.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { ClusterApi } from "../../../lib/server/cluster_api.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

// deno-lint-ignore no-explicit-any
export type Fields = Record<string, any>;

/** The path of the routes of the workers of group `senders` in topic `mail`. */
export const WORK = "/topics/mail/groups/senders";
export const SEND = "POST /topics/mail/messages";

export interface RestOptions {
  readonly brokers?: number;
  readonly partitions?: number;
  /** The highest feature level that the servers support. */
  readonly level?: number;
}

export class RestWorld {
  private readonly api: ClusterApi;

  private constructor(readonly cluster: VirtualCluster) {
    const [manager] = cluster.deployment.managers;
    this.api = new ClusterApi({
      process: manager.server!,
      access: new Access(true),
      managers: [manager.address],
      hostNames: [],
      operations: false,
    });
  }

  /** Runs a test on a new cluster with the topic `mail`, and advances virtual time meanwhile. */
  static async run(options: RestOptions, test: (world: RestWorld) => Promise<void>): Promise<void> {
    const { brokers = 3, partitions = 1, level } = options;
    const cluster = await VirtualCluster.start(1, { managers: 1, brokers }, level);
    const world = new RestWorld(cluster);
    const topic = { name: "mail", number_of_partitions: partitions };
    await cluster.settle(world.ok("POST /topics", topic).then(() => test(world)), 600_000);
  }

  /** Sends a request such as `GET /path?query`. */
  raw(line: string, body?: object | string, more: Partial<HttpRequest> = {}) {
    const [method, url] = line.split(" ");
    const [path, query = ""] = url.split("?");
    return this.api.handle({
      ...{ from: "127.0.0.1:1", method, path, query, headers: {} },
      body: utf8(typeof body === "object" ? JSON.stringify(body) : body ?? ""),
      signal: new AbortController().signal,
      ...more,
    });
  }

  /** Sends a request and parses the response. The field `http` of the result is its status. */
  async ask(
    line: string,
    body?: object | string,
    more: Partial<HttpRequest> = {},
  ): Promise<Fields> {
    const [method, path] = line.split(/[ ?]/);
    const response = await this.raw(line, body, more);
    const fields = JSON.parse(response.body);
    const route = declarationOf(method, path);
    if (response.status !== 200) failureSchema(route).read(fields, line);
    else if (typeof route.answers !== "string") {
      successSchema(route, route.answers).read(fields, line);
    }
    return { http: response.status, ...fields };
  }

  /** Sends a request that must succeed. */
  async ok(line: string, body?: object | string): Promise<Fields> {
    const { http, status, ...fields } = await this.ask(line, body);
    assertEquals([http, status], [200, "success"], `${line}: ${fields.message}`);
    return fields;
  }

  /** Sends a request and returns its status and code, such as `404 no_such_topic`. */
  async refusal(line: string, body?: object | string): Promise<string> {
    const { http, code } = await this.ask(line, body);
    return `${http} ${code}`;
  }

  /** Leases jobs, and waits up to three seconds for the first. */
  async take(max = 100): Promise<Fields[]> {
    return (await this.ok(`POST ${WORK}/take`, { max, wait_seconds: 3 })).jobs;
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.cluster.program.clock, delayMs);
  }

  /** Kills the broker that coordinates the group `senders`. */
  killCoordinator(): void {
    this.killLeader(COORDINATOR_TOPIC, coordinatorPartitionOf("senders"));
  }

  killLeader(topic: string, partition: number): void {
    const leader = this.cluster.deployment.brokers.find(({ broker }) =>
      broker?.servedReplica(topic, partition)?.replica.status().role === "leader"
    );
    leader!.stop("kill");
  }
}

function declarationOf(method: string, path: string): Declaration {
  const matches = (name: string) =>
    new RegExp(`^${name.replaceAll(/\{\w+\}/g, "[^/]+")}$`).test(`${method} ${path}`);
  return Object.entries(ROUTES).find(([name]) => matches(name))?.[1] ?? fail(`no route ${path}`);
}
