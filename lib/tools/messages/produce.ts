/** Sends the lines of stdin, and counts what is acknowledged. */

import { unlessAborted } from "../../base/abort.ts";
import { utf8 } from "../../base/bytes.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { systemClock } from "../../base/system_clock.ts";
import { noticingUtf16, textChunks } from "../../base/text_encoding.ts";
import { readTime } from "../../base/times.ts";
import { compressions } from "../../queue/batch/compression.ts";
import type { OutgoingHeader } from "../../queue/client/outgoing.ts";
import type { Producer } from "../../queue/client/producer.ts";
import type { DeliveryCallback } from "../../queue/client/producer_options.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { queueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { readLineBatches } from "../cli/lines.ts";
import { Progress } from "../cli/progress.ts";
import { printError, type Terminal } from "../cli/terminal.ts";
import { counted, groupedNumber } from "../cli/units.ts";
import { withClient } from "../operations/queue_client.ts";
import { ReceiptFile } from "../receipts/deno_receipt_file.ts";
import { receiptLine } from "../receipts/receipts.ts";
import {
  type Due,
  dueReader,
  jsonReader,
  lineReader,
  type MessageReader,
  separatorOf,
} from "./message_readers.ts";

/** A line of JSON: the largest message in base64, or with some escapes. */
const MOST_JSON_BYTES = 2 * limits.recordBytes;
/** After a failure the messages that are under way get this long, in milliseconds. */
const LAST_ANSWERS_MS = 5_000;

export const produceFlags = {
  partition: { type: "integer", min: 0, help: "send all to this partition" },
  input: {
    type: "choice",
    choices: ["lines", "json"],
    default: "lines",
    help: "whether a line is a value, or a message in JSON",
  },
  keySeparator: {
    type: "string",
    help: "the key is the part of a line before this text; '\\t' is a tab",
  },
  header: {
    type: "texts",
    placeholder: "NAME=VALUE",
    help: "a header of every message; may be given many times",
  },
  delay: { type: "duration", help: "work groups get the messages so much later" },
  at: { type: "string", help: "they get them at this time, such as 2027-01-31T08:00" },
  ttl: {
    type: "duration",
    help: "they pass messages over that are older, from when they are due",
  },
  linger: { type: "duration", default: "5ms", help: "longest wait for a fuller batch" },
  batchSize: { type: "size", default: "64KiB", help: "bytes of a full batch" },
  compression: {
    type: "choice",
    choices: compressions,
    default: "none",
    help: "how batches are compressed",
  },
  timeout: {
    type: "duration",
    default: "30s",
    help: "a message that is not acknowledged after this long fails",
  },
  receipts: {
    type: "path",
    placeholder: "FILE",
    help: "append what was acknowledged to this file, for `verify --receipts`",
  },
  acks: {
    type: "choice",
    choices: ["quorum", "leader"],
    default: "quorum",
    help: "leader: acknowledged before it is durable, and may be lost",
  },
  ...queueFlags,
} as const;

type ProduceFlags = FlagValues<typeof produceFlags>;

export function produceLines(
  { flags, args, json, terminal, signal }: Invocation<ProduceFlags, Words<"topic">>,
): Promise<number> {
  if (flags.receipts !== undefined && flags.acks === "leader") {
    const state = "with --acks leader a message may be lost, and has no offset yet";
    throw new TrilogError("usage", `Cannot use --receipts: ${state}`);
  }
  const toMessage = dueReader(readerOf(flags, terminal), dueOf(flags), () => systemClock.wallMs());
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
      trouble: () => client.trouble,
    });
    const deliveries = new Deliveries(producer, progress, json ? terminal : null, flags.receipts);
    // A key comes before its value, which is checked by itself.
    const lineBytes = flags.input === "json"
      ? MOST_JSON_BYTES
      : flags.keySeparator === undefined
      ? limits.messageBytes
      : limits.recordBytes;
    await progress.during(async () => {
      const batches = readLineBatches(inputOf(flags, terminal), lineBytes);
      await deliveries.sendAll(batches, args.topic, toMessage, signal)
        .finally(() => deliveries.finish());
      if (flags.keySeparator !== undefined && !json) deliveries.noteKeyless(terminal);
      deliveries.throwFailure();
    });
    return 0;
  }, { connectMs: flags.timeout, terminal: json ? null : terminal, signal });
}

/** JSON and keys are text; other lines keep all their bytes. */
function inputOf({ input, keySeparator }: ProduceFlags, terminal: Terminal) {
  if (input === "json" || keySeparator !== undefined) return textChunks(terminal.stdin);
  return noticingUtf16(terminal.stdin, () => {
    const state = "standard input looks like UTF-16; messages are its bytes, lines are not found";
    printError(terminal, `warning: ${state} (iconv -f UTF-16 -t UTF-8 converts it)`);
  });
}

/** How the flags say that a line is read. */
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
  throw new TrilogError("usage", "Cannot use --key-separator: with --input json a line has a key");
}

/** When the messages are due, as the flags say. */
function dueOf({ delay: delayMs, at, ttl: ttlMs }: ProduceFlags): Due {
  if (at === undefined) return { delayMs, ttlMs, atMs: undefined };
  if (delayMs !== undefined) throw new TrilogError("usage", "Cannot use --at and --delay together");
  const time = readTime(at);
  if ("timeMs" in time) return { delayMs, ttlMs, atMs: time.timeMs };
  throw new TrilogError("usage", `Cannot use --at ${at}: the time ${time.fault}`);
}

/** Sends messages and counts them as they are acknowledged; keeps the first failure. */
class Deliveries {
  private readonly ended = new AbortController();
  private failure: TrilogError | null = null;
  private lines = 0;
  /** Messages without a key among those. */
  private keyless = 0;
  /** The last write to `output`. */
  private writing: Promise<void> = Promise.resolve();
  private readonly receipts: ReceiptFile | null;

  /** `output`: where a line of JSON for each message goes; `receipts`: the file for them. */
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

  /** Until the lines end, a message or the output fails, or the signal is aborted. */
  async sendAll(
    batches: AsyncGenerator<Uint8Array[], void, void>,
    topic: string,
    toMessage: MessageReader,
    signal: AbortSignal,
  ): Promise<void> {
    const ending = AbortSignal.any([signal, this.ended.signal]);
    for (;;) {
      const next = await unlessAborted(batches.next(), ending);
      if (next === null || next.done) return;
      for (const line of next.value) this.send(topic, line, toMessage);
      // Until there is room for more.
      await unlessAborted(this.producer.ready().then(() => this.writing), ending);
    }
  }

  private send(topic: string, line: Uint8Array, toMessage: MessageReader): void {
    if (this.failure !== null) return;
    this.lines += 1;
    try {
      const message = toMessage(line);
      if (message === null) return;
      if (message.key === undefined) this.keyless += 1;
      const sizeBytes = (message.key?.length ?? 0) + (message.value?.length ?? 0);
      const delivered: DeliveryCallback = (error, where) => {
        if (where === null) return this.fail(error!);
        this.progress.add(1, sizeBytes);
        this.receipts?.add(receiptLine(topic, message, where));
        if (this.output !== null) this.print(this.output, JSON.stringify(where));
      };
      this.producer.enqueue(topic, message, delivered);
    } catch (thrown) {
      const { code, message: text } = toTrilogError(thrown);
      this.fail(new TrilogError(code, `${text} (line ${this.lines})`, { cause: thrown }));
    }
  }

  /** Waits for the answers of what is under way. */
  async finish(): Promise<void> {
    const stopped = this.producer.stop();
    if (this.failure === null) await stopped;
    else await Promise.race([stopped, sleep(systemClock, LAST_ANSWERS_MS)]);
    this.receipts?.close();
    await this.writing;
  }

  /** Says how many lines had no separator. */
  noteKeyless(terminal: Terminal): void {
    if (this.keyless === 0) return;
    const share = this.keyless === this.lines
      ? "no line has"
      : `${groupedNumber(this.keyless)} of ${counted(this.lines, "line")} do not have`;
    printError(terminal, `${share} the key separator: such messages have no key`);
  }

  throwFailure(): void {
    if (this.failure !== null) throw this.failure;
  }

  private print(output: Terminal, line: string): void {
    const written = output.write(utf8(`${line}\n`));
    if (!written) return;
    this.writing = written.catch((thrown) => this.fail(toTrilogError(thrown)));
  }

  private fail(error: TrilogError): void {
    this.failure ??= error;
    this.ended.abort();
  }
}

/** `name=value`; the value may hold more of these signs. */
function parseHeader(text: string): OutgoingHeader {
  const at = text.indexOf("=");
  if (at > 0) return { key: text.slice(0, at), value: utf8(text.slice(at + 1)) };
  const state = `${JSON.stringify(text)} is not NAME=VALUE`;
  throw new TrilogError("usage", `Cannot use --header: ${state}`);
}
