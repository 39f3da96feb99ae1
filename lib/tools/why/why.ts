/** Reads the trace of one message from a cluster, and prints it. */

import { textOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Invocation, Words } from "../cli/command.ts";
import type { QueueFlags } from "../cli/common_flags.ts";
import { tableLines } from "../cli/table.ts";
import { printLines } from "../cli/terminal.ts";
import { withClient } from "../operations/queue_client.ts";
import { type Place, traceMessage } from "./trace.ts";
import { traceRows } from "./wording.ts";

export function why(
  { flags, args, json, terminal }: Invocation<QueueFlags, Words<"message">>,
): Promise<number> {
  const place = placeOf(args.message);
  return withClient(flags, async (client) => {
    const trace = await traceMessage(client, place);
    if (json) {
      const { record: { timestampMs, key, value }, ...rest } = trace;
      const message = { timestampMs, key: key && textOf(key), bytes: value?.length ?? null };
      await terminal.print(JSON.stringify({ ...rest, message }));
    } else await printLines(terminal, tableLines(["", "", ""], traceRows(trace)).slice(1));
    return 0;
  });
}

function placeOf(text: string): Place {
  const [, topic, partition, offset] = /^(.+)\/(\d{1,9})@(\d{1,15})$/.exec(text) ?? [];
  if (topic !== undefined) return { topic, partition: Number(partition), offset: Number(offset) };
  const state = "it is no TOPIC/PARTITION@OFFSET, such as orders/0@9998";
  throw new TrilogError("invalid_argument", `Cannot follow ${text}: ${state}`);
}
