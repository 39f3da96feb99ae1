/** `trilog why`: the life of one message. */

import { textOf } from "../lib/base/bytes.ts";
import { TrilogError } from "../lib/base/errors.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import { tableLines } from "../lib/tools/cli/table.ts";
import { withClient } from "../lib/tools/operations/queue_client.ts";
import { lifeOf, type Place } from "../lib/tools/why/life.ts";
import { lifeRows } from "../lib/tools/why/wording.ts";

export const command = defineCommand({
  name: "why",
  summary: "follow one message: who sent it, when each replica had it, who received it",
  details: [
    "Brokers remember times, the last 64 senders and readers of a partition and the last 10,000 jobs",
    "of a group's home while they run; older times become less exact. A reader may fetch more than it",
    "uses.",
  ].join("\n"),
  examples: ["trilog why orders/0@9998", "trilog why orders/0@9998 --json"],
  positionals: { message: { help: "TOPIC/PARTITION@OFFSET, as receipts name it" } },
  flags: queueFlags,
  run({ flags, args, json, terminal }) {
    const place = placeOf(args.message);
    return withClient(flags, async (client) => {
      const life = await lifeOf(client, place);
      if (json) {
        const { record: { timestampMs, key, value }, ...rest } = life;
        const message = { timestampMs, key: key && textOf(key), bytes: value?.length ?? null };
        await terminal.print(JSON.stringify({ ...rest, message }));
        return 0;
      }
      const [, ...lines] = tableLines(["", "", ""], lifeRows(life));
      for (const line of lines) await terminal.print(line);
      return 0;
    });
  },
});

function placeOf(text: string): Place {
  const [, topic, partition, offset] = /^(.+)\/(\d{1,9})@(\d{1,15})$/.exec(text) ?? [];
  if (topic !== undefined) return { topic, partition: Number(partition), offset: Number(offset) };
  const state = "it is no TOPIC/PARTITION@OFFSET, such as orders/0@9998";
  throw new TrilogError("invalid_argument", `Cannot follow ${text}: ${state}`);
}
