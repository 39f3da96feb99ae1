/**
 * This module runs every kind of work that crosses servers on a simulated cluster, so that a test can
 * check that all of it continues while a fault lasts.
 */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { statusObject } from "../../lib/cli/shared/cluster_view.ts";
import { explainCluster } from "../../lib/monitor/explain/cluster.ts";
import { allJobReports } from "../../lib/monitor/explain/reports/job_reports.ts";
import { PermanentError } from "../../lib/client/workers/job_errors.ts";
import { RemoteConnection } from "../../lib/gateways/kafka/remote/connection.ts";
import { request } from "../../lib/verify/sim/deployment/http.ts";
import { METADATA_GROUP } from "../../lib/verify/sim/deployment/machine.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { readEvidence, serversOptions } from "./virtual_servers.ts";

/** The time within which work must continue after a fault has begun. */
export const RECOVERY_MS = 30_000;
/** Each kind of work uses this many queues or groups, which are led by different servers. */
const NUMBERS = [0, 1, 2];
const PAUSE_MS = 2_000;

export const LAYOUTS = {
  three: serversOptions(3),
  five: { ...serversOptions(5), brokers: 5 },
  separate: { liveness: serversOptions(3).liveness, hasOtherClients: true },
};

export class HalfBrokenWorld {
  /** For each activity, the time at which its last successful round began. */
  private readonly progressMs = new Map<string, number>();
  private readonly errors = new Map<string, unknown>();
  private pauseMs = PAUSE_MS;
  private isIgnored = (_activity: string) => false;

  private constructor(readonly cluster: VirtualCluster) {}

  static async start(seed: number, layout = LAYOUTS.three, level?: number, prepare?) {
    const options = { hasOracles: false, ...layout };
    return new HalfBrokenWorld(await VirtualCluster.start(seed, options, level, prepare));
  }

  get client() {
    return this.cluster.program.client;
  }

  machine(name: string) {
    return this.cluster.deployment.machines.find((machine) => machine.name === name);
  }

  get managersLeader(): string {
    return this.cluster.deployment.leader(METADATA_GROUP).machine.name;
  }

  /** Returns the number of Raft groups that a machine leads. */
  ledBy(name: string): number {
    return this.machine(name).replicas().filter(({ isLeader }) => isLeader).length;
  }

  /** Returns whether every partition is led by its preferred leader. */
  isBalanced(): boolean {
    return this.cluster.deployment.brokers.every(({ broker, replicaId }) =>
      broker.assignments.replicas().every(({ topic, partition, replicas }) =>
        replicas[0] !== replicaId || broker.servedReplica(topic, partition)?.replica.isLeader
      )
    );
  }

  /** Returns the sum of the terms of all replicas, which every election raises. */
  terms(): number {
    return this.cluster.deployment.machines.flatMap((machine) => machine.replicas())
      .reduce((sum, { raft }) => sum + raft.term, 0);
  }

  /** Returns the findings of `explain` that are problems, and the JSON of `cluster status`. */
  async diagnose({ includesJobs = false } = {}) {
    const evidence = await this.cluster.settle(readEvidence(this.cluster));
    const jobs = includesJobs ? allJobReports(evidence.contacts.values()) : undefined;
    const findings = explainCluster({ ...evidence, jobs }).filter(({ level }) => level !== "fine");
    const status = statusObject(evidence.status, false, null, evidence.contacts);
    return { findings, codes: findings.map(({ code }) => code), status };
  }

  /** Starts all activities, and waits until each has succeeded and the leaders have settled. */
  async startWork(): Promise<void> {
    const { cluster, client } = this;
    await cluster.settle(client.createTopic("events", { partitions: 5 }));
    for (const number of NUMBERS) await cluster.settle(this.startJobs(number));
    this.repeat("transaction", () =>
      client.transaction(async (transaction) => {
        for (const partition of NUMBERS) {
          await transaction.produce("events", { partition, value: utf8("x") });
        }
      }));
    this.repeat("store", () => client.kv.set("key", "value"));
    for (const { name, address } of cluster.deployment.brokers) {
      await cluster.settle(this.startGateways(name, address));
    }
    await this.requireProgress(RECOVERY_MS);
    await cluster.until("the leaders have settled", () => this.isBalanced());
  }

  /** Makes the activities rare, so that a long wait costs little processor time. */
  slowDown(): void {
    this.pauseMs = 10 * PAUSE_MS;
  }

  /** Stops requiring progress of the activities whose names pass `test`. */
  ignore(test: (activity: string) => boolean): void {
    this.isIgnored = test;
  }

  /** Fails unless every activity begins and completes a round within `withinMs`. */
  async requireProgress(withinMs: number): Promise<void> {
    const { nowMs } = this.cluster;
    const stalled = () =>
      [...this.progressMs].filter(([name, atMs]) => atMs < nowMs && !this.isIgnored(name));
    while (stalled().length > 0 && this.cluster.nowMs < nowMs + withinMs) {
      await this.cluster.run(500);
    }
    assertEquals(stalled().map(([name]) => `${name}: ${this.errors.get(name)}`), []);
  }

  /** Fails unless all work runs at its usual pace by `RECOVERY_MS` after the fault, which is now. */
  async requireRecovery(): Promise<void> {
    const roundMs = 3 * PAUSE_MS;
    await this.cluster.run(RECOVERY_MS - roundMs);
    await this.requireProgress(roundMs);
  }

  private repeat(name: string, round: () => Promise<unknown>): void {
    this.progressMs.set(name, -Infinity);
    void (async () => {
      for (;; await sleep(this.cluster.program.clock, this.pauseMs)) {
        const { nowMs } = this.cluster;
        await round().then(
          () => this.progressMs.set(name, nowMs),
          (error) => this.errors.set(name, error),
        );
      }
    })();
  }

  /** Starts a queue whose jobs have a child and send a message, a schedule, and dead letters. */
  private async startJobs(number: number): Promise<void> {
    const { client, cluster } = this;
    const quiet = { onError: () => {} };
    const sink = client.queue(`sink-${number}`, { steps: true });
    const parents = client.queue(`parents-${number}`, { steps: true });
    const doomed = client.queue(`doomed-${number}`, { retries: 0, deadLetters: `sink-${number}` });
    for (const kind of ["outbox", "dead letter", "schedule"]) {
      this.progressMs.set(`${kind} ${number}`, -Infinity);
    }
    sink.process(({ data: { kind, atMs = cluster.nowMs } }) => {
      if (kind !== "child") this.progressMs.set(`${kind} ${number}`, atMs);
    }, quiet);
    await sink.schedules.set("tick", { cron: "*/2 * * * * *", data: { kind: "schedule" } });
    parents.process(async (job) => {
      await job.children("child", [sink.child({ kind: "child" })]);
      job.send(`sink-${number}`, { kind: "outbox", atMs: job.data });
    }, quiet);
    doomed.process(() => Promise.reject(new PermanentError("planned")), quiet);
    this.repeat(`parent ${number}`, async () => await (await parents.add(cluster.nowMs)).result());
    this.repeat(`add ${number}`, () => doomed.add({ kind: "dead letter", atMs: cluster.nowMs }));
  }

  /** Starts HTTP, SQS and Kafka clients that connect only to one server. */
  private async startGateways(name: string, address: string): Promise<void> {
    const { sockets, clock } = this.cluster.program;
    const http = async (route: string, body: object, headers = {}) => {
      const { status, text } = await request(
        sockets,
        address,
        route,
        JSON.stringify(body),
        headers,
      );
      assert(status < 300, text);
      return JSON.parse(text || "{}");
    };
    const sqs = (action: string, input: object) =>
      http("POST /", input, {
        "x-amz-target": `AmazonSQS.${action}`,
        "content-type": "application/x-amz-json-1.0",
      });
    for (const number of NUMBERS) {
      const { QueueUrl } = await sqs("CreateQueue", { QueueName: `${name}-${number}` });
      this.repeat(`SQS ${number} at ${name}`, async () => {
        await sqs("SendMessage", { QueueUrl, MessageBody: "x" });
        const { Messages } = await sqs("ReceiveMessage", { QueueUrl, WaitTimeSeconds: 2 });
        await sqs("DeleteMessage", { QueueUrl, ReceiptHandle: Messages[0].ReceiptHandle });
      });
      this.repeat(
        `HTTP ${number} at ${name}`,
        () => http("POST /topics/events/messages", { json: 1 }),
      );
      this.repeat(`Kafka ${number} at ${name}`, async () => {
        const connection = await RemoteConnection.open(address, sockets, clock, 5_000);
        const partitions = [{
          partitionIndex: number,
          committedOffset: 0,
          committedMetadata: null,
        }];
        const commit = {
          groupId: `${name}-${number}`,
          generationId: -1,
          memberId: "",
          topics: [{ name: "events", partitions }],
        };
        const { topics } = await connection.call("OffsetCommit", 2, commit)
          .finally(() => connection.close());
        assertEquals(topics[0].partitions[0].errorCode, 0);
      });
    }
    this.repeat(`HTTP store at ${name}`, () => http(`PUT /kv/${name}`, { value: "x" }));
  }
}
