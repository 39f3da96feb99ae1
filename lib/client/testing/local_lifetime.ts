/** This module keeps the version, the restarts and the end messages of a job that has no server. */

import { utf8, utf8Length } from "../../base/encoding/bytes.ts";
import { groupedNumber } from "../../base/text/units.ts";
import { idempotencyKeyOf, restartKeyOf } from "../../protocol/jobs/idempotency_key.ts";
import { bytesOfAllSent, type SentMessage } from "../../protocol/jobs/job_messages.ts";
import {
  type EndMessage,
  MAX_END_MESSAGES_BYTES,
  type VersionedJob,
} from "../../protocol/jobs/job_versions.ts";
import type { LocalQueue } from "./local_queue.ts";
import type { RecordToReplay } from "./replay.ts";

type Message = RecordToReplay["message"];

export class LocalLifetime {
  version: number;
  /** The JSON text of the state of each restart. */
  readonly states: string[] = [];
  private endMessages: EndMessage[] = [];

  constructor(private readonly queue: LocalQueue, private readonly original: Message) {
    this.version = queue.declared.version;
  }

  get message(): Message {
    const state = this.states.at(-1);
    return state === undefined ? this.original : { ...this.original, value: utf8(state) };
  }

  get versioned(): VersionedJob {
    const { queue: { name }, version, states: { length: restarts } } = this;
    const idempotencyKey = restartKeyOf(idempotencyKeyOf(name, this.original), restarts);
    return { version, needsVersion: false, restarts, idempotencyKey, openWaits: [] };
  }

  get unsent(): SentMessage[] {
    return this.endMessages.map(({ message }) => message);
  }

  get bytes(): number {
    return utf8Length(this.states.at(-1) ?? "") + bytesOfAllSent(this.unsent);
  }

  restart(state: string): void {
    this.states.push(state);
    this.version = this.queue.declared.version;
  }

  /** Stores some messages, or returns the limit that they would exceed. */
  addEndMessages(added: readonly EndMessage[]): string | null {
    const all = [...this.endMessages, ...added];
    if (bytesOfAllSent(all.map(({ message }) => message)) > MAX_END_MESSAGES_BYTES) {
      return "the clean-up messages (sendAtEnd) of a job have at most " +
        `${groupedNumber(MAX_END_MESSAGES_BYTES)} bytes, including those from before a restart`;
    }
    this.endMessages = all;
    return null;
  }

  /** Removes and returns the messages that an ending sends. */
  end(state: "done" | "dead"): SentMessage[] {
    const isDue = ({ ifDead }: EndMessage) => ifDead || state === "done";
    const due = this.endMessages.filter(isDue);
    this.endMessages = this.endMessages.filter((one) => !isDue(one));
    return due.map(({ message }) => message);
  }
}
