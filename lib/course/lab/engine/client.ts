/**
 * This module implements the lab's client. It sends the commands that the user types, retries if no
 * response arrives, and reports requests and responses in the event feed. A retry has the same
 * request id as the first attempt.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { utf8 } from "../../../base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { Prng } from "../../../base/prng.ts";
import { Producer } from "../../../client/producer/producer.ts";
import type { Cluster } from "../../../verify/sim/groups/cluster.ts";
import { SimProcess } from "../../../verify/sim/process.ts";
import { PartitionObservations } from "../../../verify/sim/groups/queue_audit.ts";
import { SimPartitionAccess, TOPIC } from "../../../verify/sim/groups/queue_client.ts";
import { LANGUAGES, type Request } from "./languages.ts";
import type { Observer } from "./observer.ts";
import type { LabSystem } from "./run_plan.ts";
import { why } from "./why.ts";

/** The name of the client's process, as it appears in messages. */
export const CLIENT = "client";

/** The timeout of one attempt, in election timeouts. */
const ATTEMPT_TIMEOUTS = 3;
const MAX_ATTEMPTS = 8;
const MAX_BURST = 100;
/** The delay before a retry, in heartbeat intervals. */
const RETRY_DELAY_HEARTBEATS = 2;

export class LabClient {
  private readonly process: SimProcess;
  private readonly producer: Producer | null;
  private requestCount = 0;
  private address: string;

  constructor(
    private readonly cluster: Cluster,
    private readonly system: LabSystem,
    private readonly observer: Observer,
    random: Prng,
  ) {
    this.process = new SimProcess(cluster.scheduler, CLIENT);
    this.address = cluster.addresses[0];
    this.producer = system === "queue"
      ? new Producer(
        new SimPartitionAccess(this.process, [new PartitionObservations()], cluster, random),
        {},
      )
      : null;
  }

  /** Sends a command. `to` names the node to try first, or is null for the leader. */
  send(line: string, to: string | null): void {
    if (this.producer !== null) return this.produce(this.producer, line);
    const request = this.parse(line);
    if (typeof request === "string") return this.report(`${line}: ${request}`);
    const chosenNode = this.cluster.nodes.find(({ name }) => name === to);
    const address = chosenNode?.address ?? this.leaderAddress() ?? this.address;
    void this.sendWithRetries(line, request, address, 1);
  }

  /** Sends `count` different commands to the leader and reports their responses in one line. */
  burst(count: number): void {
    const size = Math.min(MAX_BURST, Math.max(1, Math.floor(count) || 1));
    const lines = Array.from({ length: size }, (_, at) => sampleCommand(this.system, at + 1));
    this.report(`sends ${size} commands`);
    if (this.producer !== null) {
      for (const line of lines) this.produce(this.producer, line);
      return;
    }
    const address = this.leaderAddress() ?? this.address;
    const responses = lines.map((line) => {
      const request = this.parse(line);
      if (typeof request === "string") return Promise.resolve(false);
      return this.call(address, request).then(
        () => true,
        ignoreBecause("the call has reported it", false),
      );
    });
    void Promise.all(responses).then((all) => {
      this.report(`${all.filter((answered) => answered).length} of ${size} commands were answered`);
    });
  }

  /** Parses a line into a request with a new request id, or returns an error message. */
  private parse(line: string): Request | string {
    this.requestCount += 1;
    const language = LANGUAGES[this.system as Exclude<LabSystem, "queue">];
    return language.parse(line, `r${this.requestCount}`);
  }

  private leaderAddress(): string | undefined {
    const leader = this.cluster.leader(0);
    return leader === null ? undefined : leader.addressOf(leader.status().id);
  }

  private async sendWithRetries(line: string, request: Request, address: string, attempt: number) {
    const { heartbeatMs } = this.cluster.options;
    const node = address.split(":")[0];
    this.report(attempt === 1 ? `${line}, to ${node}` : `${line} again, to ${node}`);
    try {
      const response = await this.call(address, request);
      this.address = address;
      this.report(`${line}: ${request.formatResponse(response as Uint8Array)}`);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      // The plain log does not remember request ids, so a retried command could be stored twice.
      const mayRetry = this.system !== "log" || request.method === "query" ||
        !error.outcomeUnknown;
      if (!error.retryable || !mayRetry || attempt === MAX_ATTEMPTS) {
        return this.report(`${line}: no response (${error.code.replaceAll("_", " ")})`);
      }
      const next = error.leader ?? this.nextAddress(address);
      this.process.after(RETRY_DELAY_HEARTBEATS * heartbeatMs, "again", () => {
        void this.sendWithRetries(line, request, next, attempt + 1);
      });
    }
  }

  private call(address: string, { method, body }: Request): Promise<Packable> {
    const { network, groupNames, options } = this.cluster;
    const deadlineMs = ATTEMPT_TIMEOUTS * options.electionTimeoutMs;
    return network.call(this.process, address, `${groupNames[0]}/${method}`, body, deadlineMs);
  }

  private nextAddress(address: string): string {
    const { addresses } = this.cluster;
    return addresses[(addresses.indexOf(address) + 1) % addresses.length];
  }

  private produce(producer: Producer, line: string): void {
    this.report(`produces ${line}`);
    producer.prepare(TOPIC).then(() => {
      producer.enqueue(TOPIC, { value: utf8(line), partition: 0 }, (error, delivered) => {
        const outcome = error instanceof TrilogError
          ? `no response (${error.code.replaceAll("_", " ")})`
          : `stored at offset ${delivered?.offset}`;
        this.report(`${line}: ${outcome}`);
      });
    });
  }

  private report(text: string): void {
    const reason =
      "A client retries a request with the same id until it gets a response. The state " +
      "machine remembers the ids that it has applied, so a retry has no further effect.";
    this.observer.addEvent("client", text, this.system === "log" ? null : why("sessions", reason));
  }
}

function sampleCommand(system: LabSystem, number: number): string {
  if (system === "atm") return `deposit account${number} 1`;
  return system === "kv" ? `set key${number} ${number}` : `w${number}`;
}
