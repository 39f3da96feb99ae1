/**
 * The client of the lab: it sends what a person types, asks again where an answer is missing, and
 * writes both into the feed. A repeat has the request id of the first attempt.
 */

import { utf8 } from "../../../base/bytes.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Packable } from "../../../base/msgpack.ts";
import type { Prng } from "../../../base/prng.ts";
import { Producer } from "../../../queue/client/producer.ts";
import type { Cluster } from "../../sim/cluster.ts";
import { SimProcess } from "../../sim/process.ts";
import { PartitionObservations } from "../../sim/queue_audit.ts";
import { Access, TOPIC } from "../../sim/queue_client.ts";
import { LANGUAGES, type Request } from "./languages.ts";
import type { Observer } from "./observer.ts";
import type { LabSystem } from "./run_plan.ts";
import { why } from "./why.ts";

/** Name of the client's process, as messages show it. */
export const CLIENT = "client";

/** Election timeouts that one attempt may take, and the most attempts. */
const ATTEMPT_TIMEOUTS = 3;
const MOST_ATTEMPTS = 8;
const MOST_AT_ONCE = 100;
/** Pause before a repeat, in heartbeats. */
const PAUSE_HEARTBEATS = 2;

export class LabClient {
  private readonly process: SimProcess;
  private readonly producer: Producer | null;
  private requests = 0;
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
      ? new Producer(new Access(this.process, [new PartitionObservations()], cluster, random), {})
      : null;
  }

  /** Sends a line; `to` names a node that is asked first. */
  send(line: string, to: string | null): void {
    if (this.producer !== null) return this.produce(this.producer, line);
    const request = this.read(line);
    if (typeof request === "string") return this.say(`${line}: ${request}`);
    const asked = this.cluster.nodes.find(({ name }) => name === to);
    const address = asked?.address ?? this.leaderAddress() ?? this.address;
    void this.ask(line, request, address, 1);
  }

  /** Sends `count` different commands to the leader and reports their answers together. */
  burst(count: number): void {
    const most = Math.min(MOST_AT_ONCE, Math.max(1, Math.floor(count) || 1));
    const lines = Array.from({ length: most }, (_, at) => anyCommand(this.system, at + 1));
    this.say(`sends ${most} commands`);
    if (this.producer !== null) {
      for (const line of lines) this.produce(this.producer, line);
      return;
    }
    const address = this.leaderAddress() ?? this.address;
    const answers = lines.map((line) => {
      const request = this.read(line);
      if (typeof request === "string") return Promise.resolve(false);
      return this.call(address, request).then(() => true, () => false);
    });
    void Promise.all(answers).then((all) => {
      this.say(`${all.filter((answered) => answered).length} of ${most} commands were answered`);
    });
  }

  /** The request that a line asks for, under an id of its own. */
  private read(line: string): Request | string {
    this.requests += 1;
    const language = LANGUAGES[this.system as Exclude<LabSystem, "queue">];
    return language.parse(line, `r${this.requests}`);
  }

  private leaderAddress(): string | undefined {
    const leader = this.cluster.leader(0);
    return leader === null ? undefined : leader.addressOf(leader.status().id);
  }

  private async ask(line: string, request: Request, address: string, attempt: number) {
    const { heartbeatMs } = this.cluster.options;
    const node = address.split(":")[0];
    this.say(attempt === 1 ? `${line}, to ${node}` : `${line} again, to ${node}`);
    try {
      const answer = await this.call(address, request);
      this.address = address;
      this.say(`${line}: ${request.answerText(answer as Uint8Array)}`);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      // The bare log remembers no request ids: a repeat could be stored twice.
      const mayRepeat = this.system !== "log" || request.method === "query" ||
        !error.outcomeUnknown;
      if (!error.retryable || !mayRepeat || attempt === MOST_ATTEMPTS) {
        return this.say(`${line}: no answer (${error.code.replaceAll("_", " ")})`);
      }
      const next = error.leader ?? this.after(address);
      this.process.after(PAUSE_HEARTBEATS * heartbeatMs, "again", () => {
        void this.ask(line, request, next, attempt + 1);
      });
    }
  }

  private call(address: string, { method, body }: Request): Promise<Packable> {
    const { network, groupNames, options } = this.cluster;
    const deadlineMs = ATTEMPT_TIMEOUTS * options.electionTimeoutMs;
    return network.call(this.process, address, `${groupNames[0]}/${method}`, body, deadlineMs);
  }

  private after(address: string): string {
    const { addresses } = this.cluster;
    return addresses[(addresses.indexOf(address) + 1) % addresses.length];
  }

  private produce(producer: Producer, line: string): void {
    this.say(`produces ${line}`);
    producer.prepare(TOPIC).then(() => {
      producer.enqueue(TOPIC, { value: utf8(line), partition: 0 }, (error, delivered) => {
        const outcome = error instanceof TrilogError
          ? `no answer (${error.code.replaceAll("_", " ")})`
          : `stored at offset ${delivered?.offset}`;
        this.say(`${line}: ${outcome}`);
      });
    });
  }

  private say(text: string): void {
    const reason = "A client repeats a request under the same id until it has an answer. The " +
      "machine remembers the ids that it has carried out, so a repeat changes nothing.";
    this.observer.note("client", text, this.system === "log" ? null : why("sessions", reason));
  }
}

function anyCommand(system: LabSystem, number: number): string {
  if (system === "atm") return `deposit account${number} 1`;
  return system === "kv" ? `set key${number} ${number}` : `w${number}`;
}
