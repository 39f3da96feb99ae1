/**
 * This module simulates the application of the workload `disks`. It creates the topic, writes to it,
 * starts the cleanup, and knows which of its messages the cluster must still hold.
 */

import { utf8 } from "../../../../../../base/encoding/bytes.ts";
import { toTrilogError } from "../../../../../../base/errors.ts";
import type { Producer } from "../../../../../../client/producer/producer.ts";
import { withJobHeaders } from "../../../../../../client/jobs/job_message.ts";
import { createConfiguredTopicMethod } from "../../../../../../protocol/mod.ts";
import type { Counts } from "../../../../counts.ts";
import type { Session } from "../../../session.ts";
import { type Settings, TOPIC } from "./settings.ts";

export const MESSAGE_BYTES = 16 * 1024;
/** The size limit that the operator sets, for all partitions together. */
const RETAINED_BYTES = 384 * 1024;
/** Compaction waits this long, so that the disks fill up before it. */
const COMPACTION_LAG_MS = 10_000;
const KEYS = 6;
/** With `delayed_job`, one of this many jobs is not due until after the run. */
const DELAYED_EVERY = 60;
const DELAY_MS = 86_400_000;
const REQUEST_TIMEOUT_MS = 20_000;

export interface StoredMessage {
  readonly partition: number;
  readonly offset: number;
  readonly key: string;
  readonly isDelayed: boolean;
}

export class Application {
  readonly acknowledged: StoredMessage[] = [];
  /** The partitions and offsets of the jobs that the worker has received. */
  private readonly handled = new Set<string>();
  private readonly producer: Producer;
  private attempts = 0;
  private worker: { stop(): Promise<unknown> } | null = null;

  constructor(
    private readonly session: Session,
    private readonly options: Settings,
    private readonly operations: Counts,
  ) {
    this.producer = session.client.producer({ deliveryMs: 2_000, lingerMs: 0 });
  }

  get hasJobs(): boolean {
    return ["until_done", "delayed_job", "delete_behind_job"].includes(this.options.cleanup);
  }

  async createTopic(): Promise<void> {
    const { session: { client }, options: { cleanup, partitions } } = this;
    if (cleanup !== "compact") {
      return void await client.createTopic(TOPIC, { partitions, untilDone: this.hasJobs });
    }
    await client.managers.request(createConfiguredTopicMethod, {
      requestId: client.newRequestId(),
      name: TOPIC,
      partitions,
      settings: { retentionBytes: 0, retentionMs: 0 },
      options: [
        { name: "cleanup.policy", value: "compact" },
        { name: "min.compaction.lag.ms", value: String(COMPACTION_LAG_MS) },
      ],
    }, REQUEST_TIMEOUT_MS);
  }

  /** Sends messages until `bytes` are stored. Returns false as soon as one fails. */
  async write(bytes: number): Promise<boolean> {
    for (let written = 0; written < bytes; written += MESSAGE_BYTES) {
      try {
        this.acknowledged.push(await this.send());
        this.operations.add("acknowledged");
      } catch (thrown) {
        const error = toTrilogError(thrown);
        if (error.retryable || error.outcomeUnknown) return false;
        throw thrown;
      }
    }
    return true;
  }

  private async send(): Promise<StoredMessage> {
    const { cleanup, partitions } = this.options;
    const number = this.attempts++;
    const key = `k${number % KEYS}`;
    const value = utf8(`${number} `.padEnd(MESSAGE_BYTES, "x"));
    const isDelayed = cleanup === "delayed_job"
      ? number % DELAYED_EVERY === 0
      : cleanup === "delete_behind_job" && number === 0;
    const headers = withJobHeaders(
      [],
      isDelayed ? { dueAtMs: this.session.clock.wallMs() + DELAY_MS } : {},
    );
    const message = { key: utf8(key), value, headers, partition: number % partitions };
    const { partition, offset } = await this.producer.send(TOPIC, message);
    return { partition, offset: offset!, key, isDelayed };
  }

  startWorker(): void {
    this.worker = this.session.client.process(
      TOPIC,
      { group: "workers" },
      ({ partition, offset }) => {
        this.handled.add(`${partition}/${offset}`);
      },
    );
  }

  async stopWorker(): Promise<void> {
    await this.worker?.stop();
  }

  /** The acknowledged jobs that the worker has not received. */
  get openJobs(): StoredMessage[] {
    return this.acknowledged.filter(({ partition, offset }) =>
      !this.handled.has(`${partition}/${offset}`)
    );
  }

  /** Does what the topic's policy needs in order to free space. */
  async startCleanup(): Promise<void> {
    const { cleanup } = this.options;
    if (cleanup === "until_done" || cleanup === "delayed_job") this.startWorker();
    else if (cleanup !== "compact") {
      await this.session.client.alterTopic(TOPIC, { retentionBytes: this.retentionBytes });
    }
  }

  private get retentionBytes(): number {
    return RETAINED_BYTES / this.options.partitions;
  }

  /** Returns the messages of a partition that no cleanup may have deleted. */
  retainedIn(partition: number): StoredMessage[] {
    const { cleanup } = this.options;
    const isHere = (message: StoredMessage) => message.partition === partition;
    if (cleanup === "until_done" || cleanup === "delayed_job") return this.openJobs.filter(isHere);
    const messages = this.acknowledged.filter(isHere);
    if (cleanup === "compact") {
      return [...new Map(messages.map((message) => [message.key, message])).values()];
    }
    // The limit also counts the log's other entries, and messages whose outcome is unknown.
    return messages.slice(-Math.floor(this.retentionBytes / 2 / MESSAGE_BYTES));
  }
}
