/** Prints a topic's messages, by a group or by partitions, as the flags say. */

import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Client } from "../../queue/client/client.ts";
import type { LogPosition } from "../../queue/client/group_offsets.ts";
import type { Invocation, Words } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import { Progress } from "../cli/progress.ts";
import { parsePosition } from "../operations/log_position.ts";
import { lossLine } from "../operations/lost_messages.ts";
import { withClient } from "../operations/queue_client.ts";
import { consumeInGroup, type GroupConsumption } from "./consume_group.ts";
import { consumeLast, consumePartitions } from "./consume_partitions.ts";
import { type MessageForm, MessagePrinter } from "./message_printer.ts";
import { parseTemplate } from "./message_template.ts";

interface ConsumeFlags extends QueueFlags {
  readonly partition: number | undefined;
  readonly from: string;
  readonly last: number | undefined;
  readonly group: string | undefined;
  readonly sessionTimeout: number;
  readonly instance: string | undefined;
  readonly onBehind: "fail" | "earliest" | "latest";
  readonly max: number | undefined;
  readonly follow: boolean;
  readonly withMetadata: boolean;
  readonly format: string | undefined;
}

export function consumeTopic(
  { flags, given, args, json, terminal, signal }: Invocation<ConsumeFlags, Words<"topic">>,
): Promise<number> {
  refuseContradictions(flags, given, json);
  const form = formOf(flags, json);
  const position = startPosition(flags.from);
  return withClient(flags, async (client) => {
    let waiting: string | null = null;
    const progress = new Progress({
      terminal,
      clock: systemClock,
      noun: "message",
      verb: "consumed",
      silent: json,
      trouble: () => client.trouble ?? waiting,
      ...(flags.follow ? { idle: `there are no new messages of ${args.topic} yet` } : {}),
    });
    const max = flags.max ?? Infinity;
    const printer = new MessagePrinter({ terminal, topic: args.topic, form, max, progress });
    // With --max the reader of a pipe gets what it wants, and nothing else is taken.
    const isCareless = flags.group !== undefined && flags.max === undefined;
    if (isCareless && terminal.stdoutIsPipe && !json) progress.note(PIPE_HINT);
    await progress.during(async () => {
      try {
        await consume(client, args.topic, position, flags, {
          printer,
          terminal,
          signal,
          onWaiting: (state) => waiting = state,
          onLoss: (loss) => progress.note(lossLine(loss, json)),
        });
      } finally {
        await printer.finish();
      }
    });
    return 0;
  }, { signal });
}

const PIPE_HINT = "with --group all that the pipe takes counts as done, also where its reader " +
  "stops early: take N messages with --max N, or finish each by itself with trilog work";

type Output = Pick<GroupConsumption, "printer" | "terminal" | "signal" | "onWaiting" | "onLoss">;

async function consume(
  client: Client,
  topic: string,
  position: LogPosition,
  flags: ConsumeFlags,
  output: Output,
): Promise<void> {
  const { follow, group, instance, last, onBehind } = flags;
  const { printer, signal, onLoss } = output;
  if (group !== undefined) {
    const from = groupPosition(position);
    const sessionTimeoutMs = flags.sessionTimeout;
    const settings = { group, from, onBehind, sessionTimeoutMs, instance, follow };
    return await consumeInGroup(client, topic, { ...settings, ...output });
  }
  const partitions = await chosenPartitions(client, topic, flags.partition);
  const count = () => client.partitionCount(topic);
  const added = flags.partition === undefined ? { added: { clock: systemClock, count } } : {};
  const fixed = { topic, partitions, position, onBehind, follow, printer, signal, onLoss };
  const consumption = { ...fixed, ...added };
  if (last !== undefined) await consumeLast(client, last, consumption);
  else await consumePartitions(client, consumption);
}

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

function startPosition(text: string): LogPosition {
  const position = parsePosition(text);
  if (position !== null) return position;
  throw new TrilogError(
    "usage",
    `Cannot start at ${JSON.stringify(text)}: expected earliest, latest, an offset, -N or a time`,
  );
}

/** A group has positions of its own; `--from` only says where a new group begins. */
function groupPosition(position: LogPosition): "earliest" | "latest" {
  if (position.kind === "earliest" || position.kind === "latest") return position.kind;
  throw new TrilogError(
    "usage",
    "Cannot consume in a group: --from is earliest or latest; see trilog group reset",
  );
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
