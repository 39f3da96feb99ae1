/** This module encodes the messages of a job, and collects those that are stored together. */

import { TrilogError } from "../../../base/errors.ts";
import { bytesOfSent, exceededSendLimit, type SentMessage } from "../../protocol/job_messages.ts";
import { encodeJob } from "../jobs/enqueue.ts";
import { jobValue } from "../jobs/job_message.ts";
import { nameOption, requireKnownOptions } from "../options.ts";
import type { StepHost } from "./step_host.ts";
import type { SendOptions } from "./step_types.ts";

const SEND_OPTIONS = ["id", "key", "headers", "delayMs", "expiresInMs", "priority"];

/** Throws `invalid_argument` for an argument that no message can have. */
export function messageOf(
  host: StepHost,
  topic: string,
  value: unknown,
  options: SendOptions,
): SentMessage {
  if (typeof topic !== "string") {
    const reason = "its topic must be a name, such as queue.name";
    throw new TrilogError("invalid_argument", `Cannot send a message: ${reason}`);
  }
  nameOption("topic", topic);
  requireKnownOptions(options, SEND_OPTIONS);
  const body = jobValue(value, "the job", host.values);
  const { message } = encodeJob(body, options, host.clock.wallMs());
  const { key, headers } = message;
  return { topic, key, value: message.value, headers, childGroup: null };
}

export class MessageList {
  readonly messages: SentMessage[] = [];
  private bytes = 0;

  /** Throws `message_too_large` if one request cannot carry the list with this message. */
  add(message: SentMessage): void {
    const bytes = this.bytes + bytesOfSent(message);
    const exceeded = exceededSendLimit(this.messages.length + 1, bytes);
    if (exceeded !== null) {
      const reason = `${exceeded}. Send some of them in each of several steps or saves`;
      throw new TrilogError("message_too_large", `Cannot send the messages of the job: ${reason}`);
    }
    this.messages.push(message);
    this.bytes = bytes;
  }
}
