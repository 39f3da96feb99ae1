/** Prints a topic's messages, by a group or by partitions, as the flags say. */

import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Client } from "../../queue/client/client.ts";
import type { ConsumerOptions } from "../../queue/client/consumer_options.ts";
import type { LogPosition } from "../../queue/client/group_offsets.ts";
import type { MessageBatch } from "../../queue/client/message.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { followFlag, queueFlags } from "../cli/common_flags.ts";
import type { FlagValues } from "../cli/flags.ts";
import { workInGroup } from "../operations/group_loop.ts";
import { requirePosition } from "../operations/log_position.ts";
import { withClient } from "../operations/queue_client.ts";
import { readingProgress } from "../operations/reading_progress.ts";
import { consumeLast, consumePartitions } from "./consume_partitions.ts";
import { type MessageForm, MessagePrinter } from "./message_printer.ts";
import { parseTemplate } from "./message_template.ts";
import { consumeIntoPipe } from "./unread_output.ts";

/** Longest wait for a cluster that does not answer. */
const PATIENCE_MS = 30_000;
/** Messages that `--last` keeps in memory at most. */
const MOST_LAST = 100_000;

export const consumeFlags = {
  partition: { type: "integer", min: 0, help: "only this partition" },
  from: {
    type: "string",
    default: "earliest",
    placeholder: "POSITION",
    help:
      "earliest, latest, an offset, -N for N before the end, or a time such as 2026-11-21T08:00Z",
  },
  last: {
    type: "integer",
    min: 1,
    max: MOST_LAST,
    help: "the last N messages of all partitions together, by time",
  },
  group: { type: "name", help: "take part in this consumer group", completion: "group" },
  sessionTimeout: {
    type: "duration",
    default: "10s",
    help: "with --group: after this long without a heartbeat other members take over",
  },
  instance: {
    type: "name",
    help: "with --group and --follow: started again under this name it gets its partitions back",
  },
  onBehind: {
    type: "choice",
    choices: ["fail", "earliest", "latest"],
    default: "fail",
    help: "what to do where retention dropped the next message",
    former: { name: "onOutOfRange", words: { error: "fail" } },
  },
  max: { type: "integer", min: 1, help: "stop after this many messages" },
  follow: followFlag,
  withMetadata: { type: "boolean", help: "print partition, offset, time and key as well" },
  format: { type: "string", placeholder: "TEMPLATE", help: "print by a template; see above" },
  ...queueFlags,
} as const;

type ConsumeFlags = FlagValues<typeof consumeFlags>;

export function consumeTopic(
  { flags, given, args: { topic }, ...telling }: Invocation<ConsumeFlags, Words<"topic">>,
): Promise<number> {
  const { json, terminal, signal } = telling;
  const { group, follow, onBehind, last, max = Infinity } = flags;
  refuseContradictions(flags, given, json);
  const form = formOf(flags, json);
  const position = requirePosition("start at", flags.from);
  return withClient(flags, async (client) => {
    const reading = { topics: [topic], follow, verb: "consumed" };
    const { progress, onLoss, onWaiting } = readingProgress(client, reading, telling);
    const printer = new MessagePrinter({ terminal, topic, form, max, progress });
    // With --max the reader of a pipe gets what it wants, and nothing else is taken.
    const isCareless = group !== undefined && flags.max === undefined;
    if (isCareless && terminal.stdoutIsPipe && !json) progress.note(PIPE_HINT);
    const consume = async () => {
      if (group !== undefined) {
        const options = { ...memberOptions(flags, position), onLoss };
        const room = () => printer.room;
        const loop = { topics: [topic], group, follow, options, signal, room, onWaiting };
        if (terminal.stdoutIsPipe) return await consumeIntoPipe(client, loop, printer);
        // What waits in a buffer would be committed and lost if this process were killed.
        const work = async ({ partition, messages }: MessageBatch) =>
          void await printer.printOut(partition, messages);
        return await workInGroup(client, { ...loop, work });
      }
      const partitions = await chosenPartitions(client, topic, flags.partition);
      const count = () => client.partitionCount(topic);
      const added = flags.partition === undefined ? { added: { clock: systemClock, count } } : {};
      const fixed = { topic, partitions, position, onBehind, follow, printer, signal, onLoss };
      if (last !== undefined) await consumeLast(client, last, { ...fixed, ...added });
      else await consumePartitions(client, { ...fixed, ...added });
    };
    await progress.during(() => consume().finally(() => printer.finish()));
    return 0;
  }, { signal });
}

const PIPE_HINT = "with --group all that the pipe takes counts as done, also where its reader " +
  "stops early: take N messages with --max N, or finish each by itself with trilog work";

function refuseContradictions(
  { group, instance, follow, last, partition, withMetadata, format }: ConsumeFlags,
  given: Readonly<Record<string, string>>,
  json: boolean,
): void {
  const refuse = (state: string) => new TrilogError("usage", `Cannot consume: ${state}`);
  if (group !== undefined && partition !== undefined) {
    throw refuse("with --group, --partition is the group's choice");
  }
  if (group !== undefined && last !== undefined) {
    throw refuse("with --group, --last has no meaning; see trilog group reset");
  }
  if (instance !== undefined && (group === undefined || !follow)) {
    throw refuse("--instance is for --group with --follow");
  }
  if (last !== undefined && given.from !== undefined) {
    throw refuse("--last and --from both say where to begin");
  }
  if (format !== undefined && (json || withMetadata)) {
    throw refuse("--format says all of how messages look; drop --json and --with-metadata");
  }
}

function formOf({ format, withMetadata }: ConsumeFlags, json: boolean): MessageForm {
  if (format !== undefined) return parseTemplate(format);
  return json ? "json" : withMetadata ? "metadata" : "value";
}

/** A group has positions of its own; `--from` only says where a new group begins. */
function memberOptions(flags: ConsumeFlags, { kind: from }: LogPosition): ConsumerOptions {
  if (from !== "earliest" && from !== "latest") {
    const state = "--from is earliest or latest; see trilog group reset";
    throw new TrilogError("usage", `Cannot consume in a group: ${state}`);
  }
  return {
    from,
    onBehind: flags.onBehind,
    sessionTimeoutMs: flags.sessionTimeout,
    name: "trilog-consume",
    ...(flags.instance === undefined ? {} : { instanceId: flags.instance }),
    patienceMs: flags.follow ? Infinity : PATIENCE_MS,
  };
}

async function chosenPartitions(
  client: Client,
  topic: string,
  only: number | undefined,
): Promise<readonly number[]> {
  const { partitions } = await client.topic(topic);
  if (only === undefined) return partitions.map(({ partition }) => partition);
  await client.route(topic, only);
  return [only];
}
