/**
 * This module implements `trilog consume`, which prints a topic's messages, either as a member of a
 * consumer group or by reading partitions directly.
 */

import { reportedLosses } from "../../protocol/mod.ts";
import { isCausedByClosedClient, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Client } from "../../client/client.ts";
import type { ConsumerOptions } from "../../client/consumer/consumer_options.ts";
import { gapsOf, type LogPosition } from "../../client/consumer/group_offsets.ts";
import type { MessageBatch } from "../../client/consumer/message.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { followFlag, queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { workInGroup } from "../shared/group_loop.ts";
import { parsePosition, requirePosition } from "../shared/log_position.ts";
import { withClient } from "../shared/queue_client.ts";
import { readingProgress } from "../shared/reading_progress.ts";
import { consumeLast, consumePartitions } from "./consume_partitions.ts";
import { type MessageFormat, MessagePrinter } from "./message_printer.ts";
import { parseTemplate } from "./message_template.ts";
import { consumeIntoPipe } from "./unread_output.ts";

/** The maximum time to wait for a cluster that does not respond. */
const UNAVAILABLE_TIMEOUT_MS = 30_000;
/**
 * The maximum value of `--last`. It is limited because all of these messages are kept in memory.
 */
const MAX_LAST = 100_000;

export const consumeFlags = {
  partition: { type: "integer", min: 0, help: "read only this partition" },
  from: {
    type: "string",
    default: "earliest",
    placeholder: "POSITION",
    help: `where to start: "earliest", "latest", an offset, -N for N messages before the ` +
      "end, or a time such as 2026-11-21T08:00Z",
  },
  until: {
    type: "string",
    placeholder: "TIME",
    help: "print only messages with a timestamp before this time, such as 2026-11-21T09:00Z",
  },
  last: {
    type: "integer",
    min: 1,
    max: MAX_LAST,
    help: "print the N most recent messages across all partitions, in timestamp order",
  },
  group: { type: "name", help: "read as a member of this consumer group", completion: "group" },
  sessionTimeout: {
    type: "duration",
    default: "10s",
    help: "with --group, how long after this member's last heartbeat its partitions are " +
      "reassigned",
  },
  instance: {
    type: "name",
    help: "with --group and --follow, a static member name; a restart with the same name keeps " +
      "its partitions",
  },
  onBehind: {
    type: "choice",
    choices: ["fail", "earliest", "latest"],
    default: "fail",
    help: `what to do if retention has already deleted the next message: "fail" exits with an ` +
      `error, "earliest" continues at the oldest stored message, and "latest" skips to ` +
      "the end",
  },
  max: {
    type: "integer",
    min: 1,
    help:
      "stop after this many messages; with --group, take them from the partitions whose messages are oldest",
  },
  follow: followFlag,
  withMetadata: {
    type: "boolean",
    help: "also print each message's partition, offset, timestamp and key",
  },
  format: {
    type: "string",
    placeholder: "TEMPLATE",
    help: "print each message using this template (see above)",
  },
  ...queueFlags,
} as const;

type ConsumeFlags = FlagValues<typeof consumeFlags>;

export function consumeTopic(
  { flags, rawFlags, args: { topic }, ...output }: Invocation<ConsumeFlags, RequiredArgs<"topic">>,
): Promise<number> {
  const { json, terminal, signal } = output;
  const { group, follow, onBehind, last, max = Infinity } = flags;
  refuseConflictingFlags(flags, rawFlags, json);
  const form = outputFormatOf(flags, json);
  const position = requirePosition("start at", flags.from);
  const untilMs = endTimeOf(flags, position);
  return withClient(flags, async (client) => {
    const reading = { topics: [topic], follow, verb: "consumed" };
    const { progress, onLoss, onWaiting } = readingProgress(client, reading, output);
    const printer = new MessagePrinter({ terminal, topic, form, max, progress });
    // The hint warns that messages in a pipe count as consumed. It is not needed with --max,
    // because the user has already limited how many messages are consumed.
    const mayOverconsume = group !== undefined && flags.max === undefined;
    if (mayOverconsume && terminal.stdoutIsPipe && !json) progress.printLine(PIPE_HINT);
    const consume = async () => {
      if (group !== undefined) {
        const options = { ...memberOptions(flags, position), onLoss };
        const remaining = () => printer.remaining;
        const loop = { topics: [topic], group, follow, options, signal, remaining, onWaiting };
        if (terminal.stdoutIsPipe) return await consumeIntoPipe(client, loop, printer);
        // Flush before committing, because buffered output would be lost if this process were
        // killed.
        const work = async ({ partition, messages }: MessageBatch) =>
          void await printer.printAndFlush(partition, messages);
        return await workInGroup(client, { ...loop, work });
      }
      const partitions = await chosenPartitions(client, topic, flags.partition);
      const count = () => client.partitionCount(topic);
      const added = flags.partition === undefined ? { added: { clock: systemClock, count } } : {};
      const consumption = {
        topic,
        partitions,
        position,
        untilMs,
        onBehind,
        follow,
        printer,
        signal,
        onLoss,
        lostRanges: async (partition: number) =>
          reportedLosses(await gapsOf(client, topic, partition), 0),
        onLookupFailure: lookupWarning(progress, json),
      };
      if (last !== undefined) await consumeLast(client, last, { ...consumption, ...added });
      else await consumePartitions(client, { ...consumption, ...added });
    };
    await progress.during(() => consume().finally(() => printer.finish()));
    return 0;
  }, { signal });
}

const PIPE_HINT =
  "with --group, every message written to the pipe counts as consumed, even if the reader " +
  "stops early; use --max N to take N messages, or trilog work to acknowledge them one by one";

function refuseConflictingFlags(
  { group, instance, follow, last, partition, withMetadata, format }: ConsumeFlags,
  rawFlags: Readonly<Record<string, string>>,
  json: boolean,
): void {
  const refuse = (reason: string) => new TrilogError("usage", `Cannot consume: ${reason}`);
  if (group !== undefined && partition !== undefined) {
    throw refuse(
      "--partition cannot be used with --group, because the group assigns the partitions",
    );
  }
  if (group !== undefined && last !== undefined) {
    throw refuse("--last cannot be used with --group; see trilog group reset");
  }
  if (instance !== undefined && (group === undefined || !follow)) {
    throw refuse("--instance needs both --group and --follow");
  }
  if (last !== undefined && rawFlags.from !== undefined) {
    throw refuse("--last and --from cannot be used together");
  }
  if (format !== undefined && (json || withMetadata)) {
    throw refuse("--format cannot be used with --json or --with-metadata");
  }
}

function endTimeOf(
  { until, group, follow, last }: ConsumeFlags,
  from: LogPosition,
): number | undefined {
  if (until === undefined) return undefined;
  const refuse = (reason: string) => new TrilogError("usage", `Cannot consume: ${reason}`);
  if (group !== undefined || follow || last !== undefined) {
    throw refuse("--until cannot be used with --group, --follow or --last");
  }
  const end = parsePosition(until);
  if (end?.kind !== "time") throw refuse("--until must be a time, such as 2026-11-21T09:00Z");
  if (from.kind === "time" && end.timeMs <= from.timeMs) {
    throw refuse("--until must be later than --from");
  }
  return end.timeMs;
}

function outputFormatOf({ format, withMetadata }: ConsumeFlags, json: boolean): MessageFormat {
  if (format !== undefined) return parseTemplate(format);
  return json ? "json" : withMetadata ? "metadata" : "value";
}

/**
 * Returns the options of a group member. A group resumes from its committed offsets, so `--from`
 * applies only if the group has none. `patienceMs` is how long the consumer retries without any
 * response before it fails.
 */
function memberOptions(flags: ConsumeFlags, { kind: from }: LogPosition): ConsumerOptions {
  if (from !== "earliest" && from !== "latest") {
    const reason = "--from must be earliest or latest; see trilog group reset";
    throw new TrilogError("usage", `Cannot consume in a group: ${reason}`);
  }
  return {
    from,
    onBehind: flags.onBehind,
    sessionTimeoutMs: flags.sessionTimeout,
    name: "trilog-consume",
    oldestFirst: flags.max !== undefined,
    ...(flags.instance === undefined ? {} : { instanceId: flags.instance }),
    patienceMs: flags.follow ? Infinity : UNAVAILABLE_TIMEOUT_MS,
  };
}

async function chosenPartitions(
  client: Client,
  topic: string,
  onlyPartition: number | undefined,
): Promise<readonly number[]> {
  const { partitions } = await client.topic(topic);
  if (onlyPartition === undefined) return partitions.map(({ partition }) => partition);
  await client.route(topic, onlyPartition);
  return [onlyPartition];
}

/** Returns a function that warns only once, because an outage affects many partitions. */
function lookupWarning(
  progress: { printLine(line: string): void },
  json: boolean,
): (error: TrilogError) => void {
  let hasWarned = false;
  return (error) => {
    if (hasWarned || isCausedByClosedClient(error)) return;
    hasWarned = true;
    const warning = `earlier losses of messages may not be reported. ${error.message}`;
    progress.printLine(json ? JSON.stringify({ warning }) : `warning: ${warning}`);
  };
}
