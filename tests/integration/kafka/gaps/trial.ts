/** This module runs one client against all systems, and judges what it receives and commits. */

import {
  eventually,
  type Harness,
  type RunningProcess,
  sleep,
} from "../../../../tools/harness/harness.ts";
import { type Client, titleOf } from "./clients.ts";
import { TOPICS } from "./partitions.ts";
import { type Isolation, STALL_MS, type System } from "./systems.ts";

export const ISOLATIONS: readonly Isolation[] = ["read_committed", "read_uncommitted"];
/** The size of the value of a transaction's marker. No message has that size. */
const MARKER_BYTES = 6;
const POLL_INTERVAL_MS = 500;

/** The messages of each kind that a consumer should have received and has not, or the reverse. */
export type Deviations = Record<
  "missing" | "repeated" | "reordered" | "aborted" | "unknown" | "markers",
  string[]
>;

/** One consumer of the client, which is alone in its group. */
export class Consumer {
  readonly group: string;
  /** The lag by `TOPIC PARTITION`, once the consumer has read all transactions. */
  lag: ReadonlyMap<string, number>;

  constructor(client: Client, readonly system: System, readonly isolation: Isolation) {
    this.lag = system.endOffsets;
    this.group = [...titleOf(client).split(" "), system.name, isolation].join("-");
  }

  deviations(lines: readonly string[]): Deviations {
    const { system, isolation } = this;
    const { written } = system.writer;
    const found: Deviations = {
      missing: [],
      repeated: [],
      reordered: [],
      aborted: [],
      unknown: [],
      markers: [],
    };
    const received = new Set<string>();
    const lastOffsets = new Map<string, number>();
    for (const line of lines.filter((line) => line.startsWith(`${this.group} `))) {
      const [, topic, partition, offset, bytes] = line.split(" ");
      const place = `${topic} ${partition} ${offset}`;
      const message = written.get(place);
      const lastOffset = lastOffsets.get(`${topic} ${partition}`) ?? -1;
      if (received.has(place)) found.repeated.push(place);
      else if (Number(offset) < lastOffset) found.reordered.push(place);
      else if (Number(bytes) === MARKER_BYTES) found.markers.push(place);
      else if (message?.valueBytes !== Number(bytes)) found.unknown.push(place);
      else if (system.expects(message, isolation) === "never") {
        found[message.fate === "aborted" ? "aborted" : "unknown"].push(place);
      }
      received.add(place);
      lastOffsets.set(`${topic} ${partition}`, Number(offset));
    }
    const markers = new Set(found.markers);
    for (const [place, message] of written) {
      const isAbsent = !received.has(place) || markers.has(place);
      if (isAbsent && system.expects(message, isolation) === "always") found.missing.push(place);
    }
    return found;
  }

  /** Returns the partitions whose lag exceeds the gap at their end, or 0 unless `keepsLag`. */
  partitionsBehind(keepsLag: boolean): string[] {
    const { system, isolation } = this;
    const allowed = new Map(system.endOffsets);
    for (const [place, message] of system.writer.written) {
      if (system.expects(message, isolation) !== "always") continue;
      const [topic, partition, offset] = place.split(" ");
      const behind = system.endOffsets.get(`${topic} ${partition}`)! - Number(offset) - 1;
      if (behind >= 0) allowed.set(`${topic} ${partition}`, behind);
    }
    return [...this.lag].filter(([name, lag]) => lag > (keepsLag ? allowed.get(name)! : 0))
      .map(([name, lag]) => `${name} (lag ${lag})`);
  }
}

export class Trial {
  readonly consumers: readonly Consumer[];
  private readonly process: RunningProcess;
  /** Whether a wait has timed out. The verdict is then certain, so later waits are skipped. */
  private hasStalled = false;

  constructor(
    harness: Harness,
    readonly client: Client,
    command: readonly string[],
    systems: readonly System[],
  ) {
    this.consumers = systems
      .flatMap((system) => ISOLATIONS.map((isolation) => new Consumer(client, system, isolation)));
    const words = this.consumers
      .map(({ system, group, isolation }) => [system.address, group, isolation].join());
    this.process = harness.startCommand(...command, TOPICS.join(), ...words);
  }

  deviationsOf(consumer: Consumer): Deviations {
    return consumer.deviations(this.process.lines("stdout"));
  }

  /**
   * Waits for the messages and the commits, and then suspends the client. It thus keeps its
   * positions for `readAppended`, and costs no processor time while the other clients run.
   */
  async readTransactions(): Promise<void> {
    await this.awaitMessages();
    await this.awaitFinalLag();
    this.process.signal("SIGSTOP");
  }

  /** Resumes the client until it has the messages that have been appended in the meantime. */
  async readAppended(): Promise<void> {
    this.process.signal("SIGCONT");
    await this.awaitMessages();
    this.process.signal("SIGSTOP");
  }

  /** Waits until every consumer has all messages that have been written so far. */
  private awaitMessages(): Promise<void> {
    const hasAll = (consumer: Consumer) => this.deviationsOf(consumer).missing.length === 0;
    return this.waitUntil(() => this.consumers.every(hasAll));
  }

  /** Waits until every consumer has committed as far as the client does on Kafka. */
  private awaitFinalLag(): Promise<void> {
    return this.waitUntil(async () => {
      const behind = () => this.consumers.filter((one) => this.partitionsBehind(one).length > 0);
      for (const one of behind()) one.lag = await one.system.lagOf(one.group);
      return behind().length === 0;
    });
  }

  /** Returns a sentence for each way in which the client has failed. */
  faults(): string[] {
    const faults = this.consumers.flatMap((consumer) => {
      const all = this.deviationsOf(consumer);
      // Kafka only has to deliver everything, since a client's other faults there are not trilog's.
      const judged = consumer.system.name === "kafka" ? { missing: all.missing } : all;
      return Object.entries({ ...judged, "partitions behind": this.partitionsBehind(consumer) })
        .filter(([, places]) => places.length > 0)
        .map(([kind, places]) =>
          `${consumer.group}: ${places.length} ${kind}, such as ${places.slice(0, 4).join(", ")}`
        );
    });
    if (!this.process.exited && !this.hasStalled) return faults;
    const outcome = this.process.exited ? "exited" : "stalled";
    const errors = this.process.text("stderr").slice(-2_000);
    return [`${titleOf(this.client)} ${outcome}: ${errors}`, ...faults];
  }

  private partitionsBehind(consumer: Consumer): string[] {
    return consumer.partitionsBehind(this.client.keepsLag === true);
  }

  /** A timeout is no error here, because `faults` says more exactly what did not happen. */
  private async waitUntil(condition: () => Promise<boolean> | boolean): Promise<void> {
    if (this.hasStalled) return;
    const attempt = async () => {
      await sleep(POLL_INTERVAL_MS);
      return this.process.exited || await condition();
    };
    await eventually("the client's progress", attempt, STALL_MS).catch(() =>
      this.hasStalled = true
    );
  }
}
