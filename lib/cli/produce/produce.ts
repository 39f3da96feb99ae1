/**
 * This module implements `trilog produce`, which sends the lines of stdin and counts the
 * acknowledgements.
 */

import { unlessAborted } from "../../base/abort.ts";
import { utf8 } from "../../base/bytes.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { systemClock } from "../../base/system_clock.ts";
import { detectUtf16, textChunks } from "../../base/text_encoding.ts";
import { readTime } from "../../base/times.ts";
import { compressions } from "../../queue/batch/compression.ts";
import type { OutgoingHeader } from "../../queue/client/outgoing.ts";
import type { Producer } from "../../queue/client/producer.ts";
import type { DeliveryCallback } from "../../queue/client/producer_options.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { readLineBatches } from "../../terminal/lines.ts";
import { Progress } from "../../terminal/progress.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { counted, groupedNumber } from "../../base/units.ts";
import { withClient } from "../shared/queue_client.ts";
import { ReceiptFile } from "../verify/deno_receipt_file.ts";
import { receiptLine } from "../verify/receipts.ts";
import {
  jsonReader,
  lineReader,
  type MessageReader,
  type Schedule,
  separatorOf,
  withSchedule,
} from "./message_readers.ts";

/**
 * The maximum length of a JSON line. It is long enough for the largest message in base64, or as
 * text with some escape sequences.
 */
const MAX_JSON_LINE_BYTES = 2 * limits.recordBytes;
/** How long to wait for the messages in flight after a failure. */
const DRAIN_TIMEOUT_MS = 5_000;

export const produceFlags = {
  partition: { type: "integer", min: 0, help: "send all messages to this partition" },
  input: {
    type: "choice",
    choices: ["lines", "json"],
    default: "lines",
    help: `input format: with "lines", each line is a message's value; with "json", each ` +
      "line is a JSON object",
  },
  keySeparator: {
    type: "string",
    help: "use the text before this separator as the key of each line; '\\t' means a tab",
  },
  header: {
    type: "texts",
    placeholder: "NAME=VALUE",
    help: "add this header to every message; may be repeated",
  },
  delay: { type: "duration", help: "deliver the messages to work groups only after this delay" },
  at: {
    type: "string",
    help: "deliver the messages to work groups only from this time, such as 2027-01-31T08:00",
  },
  ttl: {
    type: "duration",
    help: "time to live; work groups skip a message once it has been deliverable for this long",
  },
  linger: {
    type: "duration",
    default: "5ms",
    help: "how long to wait for more messages before sending a partial batch",
  },
  batchSize: {
    type: "size",
    default: "64KiB",
    help: "size at which a batch is sent without waiting",
  },
  compression: {
    type: "choice",
    choices: compressions,
    default: "none",
    help: "compression codec for record batches",
  },
  timeout: {
    type: "duration",
    default: "30s",
    help: "fail if a message is not acknowledged within this time",
  },
  receipts: {
    type: "path",
    placeholder: "FILE",
    help: "append a record of acknowledged messages to this file, for `trilog verify " +
      "--receipts`",
  },
  acks: {
    type: "choice",
    choices: ["quorum", "leader"],
    default: "quorum",
    help: `when a message is acknowledged: "quorum" waits until a majority of the replicas has ` +
      `stored it; "leader" does not wait for the followers, at the risk of losing the ` + "message",
  },
  ...queueFlags,
} as const;

type ProduceFlags = FlagValues<typeof produceFlags>;

export function produceLines(
  { flags, args, json, terminal, signal }: Invocation<ProduceFlags, RequiredArgs<"topic">>,
): Promise<number> {
  if (flags.receipts !== undefined && flags.acks === "leader") {
    const reason =
      "with --acks leader, a message is acknowledged before it is committed, so it has no " +
      "offset yet and may still be lost";
    throw new TrilogError("usage", `Cannot use --receipts: ${reason}`);
  }
  const toMessage = withSchedule(
    readerOf(flags, terminal),
    scheduleOf(flags),
    () => systemClock.wallMs(),
  );
  return withClient(flags, async (client) => {
    const producer = client.producer({
      lingerMs: flags.linger,
      batchBytes: flags.batchSize,
      compression: flags.compression,
      acks: flags.acks,
      deliveryMs: flags.timeout,
    });
    await producer.prepare(args.topic);
    const progress = new Progress({
      terminal,
      clock: systemClock,
      verb: "produced",
      silent: json,
      summaryOnly: terminal.stdinIsTerminal,
      stallReason: () => client.trouble,
    });
    const deliveries = new Deliveries(producer, progress, json ? terminal : null, flags.receipts);
    // A line that also holds a key may be longer than the size limit for values. The size of the
    // value is checked separately.
    const lineBytes = flags.input === "json"
      ? MAX_JSON_LINE_BYTES
      : flags.keySeparator === undefined
      ? limits.messageBytes
      : limits.recordBytes;
    await progress.during(async () => {
      const batches = readLineBatches(inputOf(flags, terminal), lineBytes);
      await deliveries.sendAll(batches, args.topic, toMessage, signal)
        .finally(() => deliveries.finish());
      if (flags.keySeparator !== undefined && !json) deliveries.warnAboutMissingKeys(terminal);
      deliveries.throwFailure();
    });
    return 0;
  }, { connectMs: flags.timeout, terminal: json ? null : terminal, signal });
}

/**
 * Returns the input stream. JSON and keyed lines are treated as text, and plain lines as raw bytes.
 */
function inputOf({ input, keySeparator }: ProduceFlags, terminal: Terminal) {
  if (input === "json" || keySeparator !== undefined) return textChunks(terminal.stdin);
  return detectUtf16(terminal.stdin, () => {
    const reason =
      "standard input looks like UTF-16; it is sent as raw bytes, so lines will not be split " +
      "correctly";
    printError(terminal, `warning: ${reason} (iconv -f UTF-16 -t UTF-8 converts it)`);
  });
}

/** Returns the reader for the input format that the flags select. */
function readerOf(
  { input, keySeparator, partition, header }: ProduceFlags,
  terminal: Terminal,
): MessageReader {
  const headers = header.map(parseHeader);
  const common = { headers, ...(partition === undefined ? {} : { partition }) };
  if (input === "lines") {
    return lineReader(keySeparator === undefined ? undefined : separatorOf(keySeparator), common);
  }
  const warn = (warning: string) => printError(terminal, `warning: ${warning}`);
  if (keySeparator === undefined) return jsonReader(common, warn);
  throw new TrilogError(
    "usage",
    "Cannot use --key-separator with --input json: put the key in each line's key field",
  );
}

/** Returns the delay, due time and time to live that the flags select. */
function scheduleOf({ delay: delayMs, at, ttl: ttlMs }: ProduceFlags): Schedule {
  if (at === undefined) return { delayMs, ttlMs, atMs: undefined };
  if (delayMs !== undefined) throw new TrilogError("usage", "Cannot use --at and --delay together");
  const time = readTime(at);
  if ("timeMs" in time) return { delayMs, ttlMs, atMs: time.timeMs };
  throw new TrilogError("usage", `Cannot use --at ${at}: the time ${time.fault}`);
}

/** Sends messages, counts their acknowledgements, and records the first failure. */
class Deliveries {
  private readonly failureController = new AbortController();
  private failure: TrilogError | null = null;
  private lineCount = 0;
  /** The number of lines that had no key. */
  private keylessLineCount = 0;
  /** The last write to `output`. */
  private lastWrite: Promise<void> = Promise.resolve();
  private readonly receipts: ReceiptFile | null;

  /**
   * If `output` is not null, one JSON line per message is written to it. `receipts` is the path of
   * the receipt file.
   */
  constructor(
    private readonly producer: Producer,
    private readonly progress: Progress,
    private readonly output: Terminal | null,
    receipts: string | undefined,
  ) {
    this.receipts = receipts === undefined
      ? null
      : new ReceiptFile(receipts, (thrown) => this.fail(toTrilogError(thrown)));
  }

  /** Sends lines until the input ends, a message or the output fails, or the signal aborts. */
  async sendAll(
    batches: AsyncGenerator<Uint8Array[], void, void>,
    topic: string,
    toMessage: MessageReader,
    signal: AbortSignal,
  ): Promise<void> {
    const stopSignal = AbortSignal.any([signal, this.failureController.signal]);
    for (;;) {
      const next = await unlessAborted(batches.next(), stopSignal);
      if (next === null || next.done) return;
      for (const line of next.value) this.send(topic, line, toMessage);
      // Wait until the producer and the output can accept more.
      await unlessAborted(this.producer.ready().then(() => this.lastWrite), stopSignal);
    }
  }

  private send(topic: string, line: Uint8Array, toMessage: MessageReader): void {
    if (this.failure !== null) return;
    this.lineCount += 1;
    try {
      const message = toMessage(line);
      if (message === null) return;
      if (message.key === undefined) this.keylessLineCount += 1;
      const sizeBytes = (message.key?.length ?? 0) + (message.value?.length ?? 0);
      const onDelivery: DeliveryCallback = (error, delivery) => {
        if (delivery === null) return this.fail(error!);
        this.progress.add(1, sizeBytes);
        this.receipts?.add(receiptLine(topic, message, delivery));
        if (this.output !== null) this.print(this.output, JSON.stringify(delivery));
      };
      this.producer.enqueue(topic, message, onDelivery);
    } catch (thrown) {
      const { code, message: text } = toTrilogError(thrown);
      this.fail(new TrilogError(code, `${text} (line ${this.lineCount})`, { cause: thrown }));
    }
  }

  /** Waits for the responses to the messages in flight. */
  async finish(): Promise<void> {
    const stopped = this.producer.stop();
    if (this.failure === null) await stopped;
    else await Promise.race([stopped, sleep(systemClock, DRAIN_TIMEOUT_MS)]);
    this.receipts?.close();
    await this.lastWrite;
  }

  /** Prints how many lines had no key separator, if any. */
  warnAboutMissingKeys(terminal: Terminal): void {
    if (this.keylessLineCount === 0) return;
    const subject = this.keylessLineCount === this.lineCount
      ? "no line has"
      : `${groupedNumber(this.keylessLineCount)} of ${counted(this.lineCount, "line")} do not have`;
    printError(terminal, `${subject} the key separator: such messages have no key`);
  }

  throwFailure(): void {
    if (this.failure !== null) throw this.failure;
  }

  private print(output: Terminal, line: string): void {
    const written = output.write(utf8(`${line}\n`));
    if (!written) return;
    this.lastWrite = written.catch((thrown) => this.fail(toTrilogError(thrown)));
  }

  private fail(error: TrilogError): void {
    this.failure ??= error;
    this.failureController.abort();
  }
}

/** Parses `name=value`. The value may itself contain `=`. */
function parseHeader(text: string): OutgoingHeader {
  const at = text.indexOf("=");
  if (at > 0) return { key: text.slice(0, at), value: utf8(text.slice(at + 1)) };
  const reason = `${JSON.stringify(text)} is not NAME=VALUE`;
  throw new TrilogError("usage", `Cannot use --header: ${reason}`);
}
