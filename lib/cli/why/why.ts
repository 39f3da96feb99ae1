/**
 * This module implements `trilog why`, which prints the *trace* of one message. The trace shows who
 * sent the message, when each replica stored it, and who received it.
 */

import { textOf } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import type { QueueFlags } from "../../terminal/common_flags.ts";
import { tableLines } from "../../terminal/table.ts";
import { printLines } from "../../terminal/terminal.ts";
import { withClient } from "../shared/queue_client.ts";
import { type MessageLocation, traceMessage, TRACING_CLIENT } from "./trace.ts";
import { traceRows } from "./trace_format.ts";

export function why(
  { flags, args, json, terminal }: Invocation<QueueFlags, RequiredArgs<"message">>,
): Promise<number> {
  const location = parseLocation(args.message);
  return withClient(flags, async (client) => {
    const trace = await traceMessage(client, location);
    if (json) {
      const { record: { timestampMs, key, value }, ...otherFields } = trace;
      const message = { timestampMs, key: key && textOf(key), bytes: value?.length ?? null };
      await terminal.print(JSON.stringify({ ...otherFields, message }));
    } else await printLines(terminal, tableLines(["", "", ""], traceRows(trace)).slice(1));
    return 0;
  }, { name: TRACING_CLIENT });
}

function parseLocation(text: string): MessageLocation {
  const [, topic, partition, offset] = /^(.+)\/(\d{1,9})[/@](\d{1,15})$/.exec(text) ?? [];
  if (topic !== undefined) return { topic, partition: Number(partition), offset: Number(offset) };
  const reason = "expected TOPIC/PARTITION/OFFSET, such as orders/0/9998";
  throw new TrilogError("invalid_argument", `Cannot trace ${text}: ${reason}`);
}
