/**
 * This module applies a topic's size limit to the input of `trilog produce`, so that the command
 * stops at the first line that is too large and can name that line. The limit is requested only
 * when a line exceeds the default.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { checkMessage } from "../../protocol/batch/batch_writer.ts";
import {
  LARGEST_LIMITS,
  type SizeLimits,
  sizeLimitsOf,
  STANDARD_LIMITS,
} from "../../protocol/batch/size_limits.ts";
import type { Client } from "../../client/client.ts";
import { encodeMessage } from "../../client/producer/outgoing.ts";
import { messageLimitOf } from "../../protocol/mod.ts";
import { howToRaiseLimit } from "../../protocol/topics/message_limit.ts";
import { readLineBatches } from "../../terminal/lines.ts";
import { managerCaller, optionsByTopic } from "../shared/managers_client.ts";
import type { MessageReader } from "./message_readers.ts";

const NEWLINE = 0x0a;
/** A shorter line is within every limit. */
const LONG_LINE_BYTES = limits.messageBytes;

export class TopicLimit {
  private sizeLimits: SizeLimits | null = null;

  constructor(private readonly client: Client, private readonly topic: string) {}

  /** Reads lines. `lineBytes` returns the length of the longest line that can be within the limits. */
  async *lines(
    input: AsyncIterable<Uint8Array>,
    lineBytes: (sizeLimits: SizeLimits) => number,
  ): AsyncGenerator<Uint8Array[], void, void> {
    try {
      yield* readLineBatches(
        this.watching(input),
        () => lineBytes(this.sizeLimits ?? STANDARD_LIMITS),
      );
    } catch (thrown) {
      throw this.withAdvice(thrown);
    }
  }

  /** Returns a reader that throws `message_too_large` for a message that exceeds the limit. */
  checking(toMessage: MessageReader): MessageReader {
    return (line) => {
      const message = toMessage(line);
      if (message === null || line.length < LONG_LINE_BYTES) return message;
      try {
        const { value, sizeBytes } = encodeMessage(message);
        checkMessage(value, sizeBytes, this.sizeLimits ?? STANDARD_LIMITS);
        return message;
      } catch (thrown) {
        throw this.withAdvice(thrown);
      }
    };
  }

  /** Adds to the refusal of a large message how the limit is raised, unless it is the highest. */
  private withAdvice(thrown: unknown): unknown {
    const { code, message } = toTrilogError(thrown);
    const isHighest = (this.sizeLimits?.valueBytes ?? 0) >= LARGEST_LIMITS.valueBytes;
    if (code !== "message_too_large" || isHighest) return thrown;
    return new TrilogError(code, `${message}; ${howToRaiseLimit(this.topic)}`, { cause: thrown });
  }

  /** Passes the input on, and requests the limit before a long line reaches the default. */
  private async *watching(
    input: AsyncIterable<Uint8Array>,
  ): AsyncGenerator<Uint8Array, void, void> {
    let lineBytes = 0;
    for await (const chunk of input) {
      if (lineBytes + chunk.length >= LONG_LINE_BYTES) this.sizeLimits ??= await this.request();
      const lastNewline = chunk.lastIndexOf(NEWLINE);
      lineBytes = lastNewline < 0 ? lineBytes + chunk.length : chunk.length - lastNewline;
      yield chunk;
    }
  }

  private async request(): Promise<SizeLimits> {
    try {
      const options = await optionsByTopic(managerCaller(this.client.managers));
      return sizeLimitsOf(messageLimitOf(options.get(this.topic) ?? []));
    } catch {
      // Producing works without the managers, and the partition's leader applies the limit too.
      return LARGEST_LIMITS;
    }
  }
}
