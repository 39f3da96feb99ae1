/**
 * This module implements `trilog produce`, which sends the lines of stdin and counts the
 * acknowledgements.
 */

import { SINGLETON_MODES } from "../../protocol/jobs/singletons.ts";
import { delayedSignal, unlessAborted } from "../../base/async/abort.ts";
import { utf8 } from "../../base/encoding/bytes.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { SYSTEM_HAS } from "../../base/platform/capabilities.ts";
import { textChunks } from "../../base/text/text_encoding.ts";
import { readTime } from "../../base/time/times.ts";
import { compressions } from "../../protocol/batch/compression.ts";
import type { SizeLimits } from "../../protocol/batch/size_limits.ts";
import { DEFAULT_UNIQUE_FOR_MS } from "../../client/jobs/job_ids.ts";
import { validJobId } from "../../client/jobs/job_message.ts";
import type { Producer } from "../../client/producer/producer.ts";
import type { DeliveryCallback } from "../../client/producer/producer_options.ts";
import { PRIORITIES, retentionConflict, validDelayMs } from "../../protocol/mod.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { Progress } from "../../terminal/progress.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { counted, groupedNumber } from "../../base/text/units.ts";
import { clockOf, withClient } from "../shared/queue_client.ts";
import { ReceiptFile } from "../verify/deno_receipt_file.ts";
import { receiptLine } from "../verify/receipts.ts";
import {
  jsonReader,
  lineReader,
  type MessageReader,
  parseHeader,
  type Schedule,
  separatorOf,
  withSchedule,
} from "./message_readers.ts";
import { produceJobs } from "./job_lines.ts";
import {
  onlyText,
  plainText,
  unmarkedBytes,
  warningOfBareCr,
  warningOfCrlf,
} from "./line_input.ts";
import { TopicLimit } from "./topic_limit.ts";
import { produceUnique, readOnlyMessage } from "./unique_job.ts";

/** How long to wait for the messages in flight after a failure. */
const DRAIN_TIMEOUT_MS = 5_000;

export const produceFlags = {
  partition: { type: "integer", min: 0, help: "send all messages to this partition" },
  input: {
    type: "choice",
    choices: ["lines", "text", "bytes", "json", "jobs"],
    default: "lines",
    help: `input format: with "lines", each line is a message's value, read as "text" on ` +
      `Windows and as "bytes" elsewhere; with "json", each ` +
      `line is a JSON object; with "jobs", that object may also have an id, a priority and a delay`,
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
  priority: { type: "choice", choices: PRIORITIES, help: "the priority of the messages as jobs" },
  id: {
    type: "string",
    help: "send a single line as a job with this id, unless the topic remembers the id",
  },
  singleton: {
    type: "choice",
    choices: SINGLETON_MODES,
    help: "if a queue has an active job with the id, add nothing, cancel that job, or run after it",
  },
  uniqueFor: {
    type: "duration",
    help:
      "how long a queue remembers the id after the job has finished, or another topic after it is due; the default is 1h",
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
  const schedule = scheduleOf(flags);
  if (flags.input === "jobs") return produceJobLines(flags, args.topic, { json, terminal, signal });
  const readLine = readerOf(flags);
  return withClient(flags, async (client) => {
    const { clock } = client;
    const readMessage = withSchedule(readLine, schedule, () => clock.wallMs());
    const conflict = retentionConflict(
      await client.topic(args.topic),
      delayOf(schedule, clock.wallMs()),
    );
    if (conflict !== null) {
      throw new TrilogError("invalid_argument", `Cannot delay the messages: ${conflict}`);
    }
    const limit = new TopicLimit(client, args.topic);
    const batches = limit.lines(inputOf(flags, terminal), (max) => maxLineBytes(flags, max));
    const toMessage = limit.checking(readMessage);
    if (flags.id !== undefined) {
      const message = await readOnlyMessage(batches, toMessage, signal);
      const { id, uniqueFor: uniqueForMs = DEFAULT_UNIQUE_FOR_MS, timeout: deadlineMs, receipts } =
        flags;
      const delayMs = delayOf(schedule, clock.wallMs());
      const dueAtMs = delayMs > 0 ? clock.wallMs() + delayMs : 0;
      const options = {
        id,
        singleton: flags.singleton,
        uniqueForMs,
        dueAtMs,
        deadlineMs,
        receipts,
      };
      if (!json) warnAfterInterruption(terminal, clock, signal);
      await produceUnique(client, args.topic, message, options, { terminal, json });
      return 0;
    }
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
      clock: client.clock,
      verb: "produced",
      silent: json,
      summaryOnly: terminal.stdinIsTerminal,
      stallReason: () => client.trouble,
    });
    const deliveries = new Deliveries(producer, progress, json ? terminal : null, flags.receipts);
    if (!json) warnAfterInterruption(terminal, clock, signal);
    await progress.during(async () => {
      await deliveries.sendAll(batches, args.topic, toMessage, signal)
        .finally(() => deliveries.finish(client.clock));
      if (flags.keySeparator !== undefined && !json) deliveries.warnAboutMissingKeys(terminal);
      deliveries.throwFailure();
    });
    return 0;
  }, { connectMs: flags.timeout, terminal: json ? null : terminal, signal });
}

/** A healthy cluster has confirmed the last lines by then, and the process has exited. */
const WARNING_DELAY_MS = 250;

/** A second Ctrl-C ends the process, so the warning has to precede it. */
function warnAfterInterruption(terminal: Terminal, clock: Clock, signal: AbortSignal): void {
  delayedSignal(clock, signal, WARNING_DELAY_MS).addEventListener("abort", () => {
    const warning = "waiting for lines that are not confirmed yet. If you press Ctrl-C again, " +
      "they may or may not be stored";
    printError(terminal, `trilog: ${warning}`);
  });
}

function produceJobLines(
  flags: ProduceFlags,
  topic: string,
  output: { readonly json: boolean; readonly terminal: Terminal; readonly signal: AbortSignal },
): Promise<number> {
  const unusable = Object.entries({
    "--id": flags.id !== undefined,
    "--key-separator": flags.keySeparator !== undefined,
    "--partition": flags.partition !== undefined,
    "--compression": flags.compression !== "none",
    "--acks leader": flags.acks === "leader",
  }).find(([, isGiven]) => isGiven);
  if (unusable !== undefined) {
    throw new TrilogError("usage", `Cannot use ${unusable[0]} with --input jobs: omit that flag`);
  }
  const { json, terminal, signal } = output;
  const { header, singleton, uniqueFor: uniqueForMs, timeout: deadlineMs, receipts } = flags;
  const defaults = {
    ...scheduleOf(flags),
    headers: header.map(parseHeader),
    uniqueForMs,
    singleton,
  };
  return withClient(flags, async (client) => {
    await client.topic(topic);
    const batches = new TopicLimit(client, topic)
      .lines(inputOf(flags, terminal), (max) => maxLineBytes(flags, max));
    if (!json) warnAfterInterruption(terminal, client.clock, signal);
    await produceJobs(client, topic, batches, { ...output, defaults, deadlineMs, receipts });
    return 0;
  }, { connectMs: deadlineMs, terminal: json ? null : terminal, signal });
}

/**
 * Returns the size limit of a line. A line that also holds a key may be longer than the limit for
 * values, because the size of the value is checked separately. A JSON line may hold the largest
 * message in base64, or as text with some escape sequences.
 */
function maxLineBytes({ input, keySeparator }: ProduceFlags, max: SizeLimits): number {
  if (isJson(input)) return 2 * max.recordBytes;
  return keySeparator === undefined ? max.valueBytes : max.recordBytes;
}

function isJson(input: ProduceFlags["input"]): boolean {
  return input === "json" || input === "jobs";
}

function isText(input: ProduceFlags["input"]): boolean {
  return input === "text" || (input === "lines" && !SYSTEM_HAS.plainLines);
}

/** Returns the input stream. By default, keyed lines are decoded, but keep their line endings. */
function inputOf(
  { input, keySeparator }: ProduceFlags,
  terminal: Terminal,
): AsyncIterable<Uint8Array> {
  const { stdin } = terminal;
  if (input === "bytes") return stdin;
  const warn = (warning: string) => printError(terminal, `warning: ${warning}`);
  const chunks = warningOfBareCr(stdin, warn);
  if (isJson(input)) return textChunks(chunks);
  if (isText(input)) return plainText(chunks);
  return warningOfCrlf((keySeparator === undefined ? unmarkedBytes : textChunks)(chunks), warn);
}

/** Returns the reader for the input format that the flags select. */
function readerOf({ input, keySeparator, partition, header }: ProduceFlags): MessageReader {
  const headers = header.map(parseHeader);
  const common = { headers, ...(partition === undefined ? {} : { partition }) };
  if (!isJson(input)) {
    const separator = keySeparator === undefined ? undefined : separatorOf(keySeparator);
    const read = lineReader(separator, common);
    return isText(input) ? onlyText(read) : read;
  }
  if (keySeparator === undefined) return jsonReader(common);
  throw new TrilogError(
    "usage",
    "Cannot use --key-separator with --input json: put the key in each line's key field",
  );
}

/** Validates and returns the properties of jobs that the flags select. */
function scheduleOf(flags: ProduceFlags): Schedule {
  const { delay: delayMs, at, ttl: ttlMs, uniqueFor, id, priority } = flags;
  const refusal = (text: string) => new TrilogError("usage", `Cannot use ${text}`);
  if (at !== undefined && delayMs !== undefined) throw refusal("--at and --delay together");
  if (id === undefined && flags.input !== "jobs") {
    if (uniqueFor !== undefined) throw refusal("--unique-for without --id");
    if (flags.singleton !== undefined) throw refusal("--singleton without --id");
  }
  if (id !== undefined && flags.acks === "leader") {
    throw refusal("--id with --acks leader: an id is checked only when its message is committed");
  }
  const time = at === undefined ? { timeMs: undefined } : readTime(at);
  if (!("timeMs" in time)) throw refusal(`--at ${at}: the time ${time.fault}`);
  const schedule = { delayMs, atMs: time.timeMs, ttlMs, priority, id };
  if (id !== undefined) validJobId(id);
  validDelayMs(
    at === undefined ? "--delay" : "the delay until --at",
    delayOf(schedule, clockOf(flags).wallMs()),
  );
  validDelayMs("--ttl", ttlMs ?? 0);
  validDelayMs("--unique-for", uniqueFor ?? 0);
  return schedule;
}

/** Returns the time until a message that is read now will be due. */
function delayOf({ delayMs, atMs }: Schedule, nowMs: number): number {
  return delayMs ?? Math.max(0, (atMs ?? 0) - nowMs);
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
  async finish(clock: Clock): Promise<void> {
    const stopped = this.producer.stop();
    if (this.failure === null) await stopped;
    else await Promise.race([stopped, sleep(clock, DRAIN_TIMEOUT_MS)]);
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
