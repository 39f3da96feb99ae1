/** This module encodes the messages of a job, and collects those that are stored together. */

import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  bytesOfSent,
  exceededSendLimit,
  SENT_HEADER,
  type SentMessage,
  STABLE_KEY_REQUEST,
} from "../../protocol/jobs/job_messages.ts";
import { withIdMark } from "../../protocol/jobs/sent_ids.ts";
import { requireEffectiveOptions } from "../jobs/defeated_options.ts";
import { encodeJob } from "../jobs/enqueue.ts";
import { jsonOf, parsedJson, validated } from "../jobs/job_json.ts";
import { jobValue } from "../jobs/job_message.ts";
import { nameOption, requireKnownOptions } from "../options.ts";
import { isRecipient, type Recipient } from "./recipient.ts";
import type { StepHost } from "./step_host.ts";
import type { Destination, SendOptions } from "./step_types.ts";

const SEND_OPTIONS = ["id", "key", "headers", "delayMs", "expiresInMs", "priority"];
const KEY_REQUEST = { key: SENT_HEADER, value: utf8(STABLE_KEY_REQUEST) };

export interface Outgoing {
  readonly message: SentMessage;
  /** For a queue or an event, the JSON text that its validator has yet to accept. */
  readonly input?: { readonly recipient: Recipient; readonly text: string | null };
}

/** Encodes a value at once, because the handler may change it afterwards. */
export function outgoingOf(
  host: StepHost,
  to: Destination,
  value: unknown,
  options: SendOptions,
): Outgoing {
  const encode = (topic: string, value: unknown) => {
    const message = messageOf(host, topic, value, options);
    return options.id === undefined
      ? message
      : { ...message, headers: withIdMark(message.headers) };
  };
  if (typeof to === "string") return { message: encode(to, value) };
  if (!isRecipient(to)) {
    const reason = "its destination must be a queue, an event or the name of a topic. Pass the " +
      "result of client.queue or client.event as the first argument";
    throw new TrilogError("invalid_argument", `Cannot send a message: ${reason}`);
  }
  requireEffectiveOptions(to.name, to.declared, options);
  const text = jsonOf(value, "the job", undefined, to.declared);
  const message = encode(to.name, text ?? "");
  const headers = [...message.headers, KEY_REQUEST];
  return { message: { ...message, headers }, input: { recipient: to, text } };
}

/** Throws `invalid_argument` for an argument that no message can have. */
export function messageOf(
  host: StepHost,
  topic: string,
  value: unknown,
  options: SendOptions,
): SentMessage {
  nameOption("topic", topic);
  requireKnownOptions(options, SEND_OPTIONS);
  const body = jobValue(value, "the job", host.values);
  const { message } = encodeJob(body, options, host.clock.wallMs());
  const { key, headers } = message;
  return { topic, key, value: message.value, headers, childGroup: null };
}

export class MessageList {
  readonly messages: SentMessage[] = [];
  private readonly outgoing: Outgoing[] = [];
  private bytes = 0;

  /** Throws `message_too_large` if one request cannot carry the list with this message. */
  add(outgoing: Outgoing): void {
    const { message } = outgoing;
    const bytes = this.bytes + bytesOfSent(message);
    const exceeded = exceededSendLimit(this.messages.length + 1, bytes);
    if (exceeded !== null) {
      const reason = `${exceeded}. Send some of them in each of several steps or saves`;
      throw new TrilogError("message_too_large", `Cannot send the messages of the job: ${reason}`);
    }
    this.messages.push(message);
    this.bytes = bytes;
    this.outgoing.push(outgoing);
  }

  addAll({ outgoing }: MessageList): void {
    for (const one of outgoing) this.add(one);
  }

  /** Removes the messages from this position on, and returns them. */
  take(from: number): MessageList {
    const taken = new MessageList();
    for (const one of this.outgoing.splice(from)) taken.add(one);
    this.messages.splice(from);
    this.bytes -= taken.bytes;
    return taken;
  }

  private get inputs(): NonNullable<Outgoing["input"]>[] {
    return this.outgoing.flatMap(({ input }) => input ?? []);
  }

  /** The queues and events that were given as objects, by their names. */
  get recipients(): ReadonlyMap<string, Recipient> {
    return new Map(this.inputs.map(({ recipient }) => [recipient.name, recipient]));
  }

  /** A validator may be asynchronous, so `send` itself cannot run it. */
  async validate(): Promise<void> {
    for (const { recipient: { name, declared }, text } of this.inputs) {
      if (declared.input === undefined) continue;
      await validated(declared.input, parsedJson(text, declared), `send this input to ${name}`);
    }
  }
}
