/** What commands that read topics report: their progress, what they wait for, and lost messages. */

import { listed } from "../../base/listed.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Loss } from "../../queue/client/consumer_options.ts";
import { Progress } from "../cli/progress.ts";
import type { ResultOutput } from "../cli/terminal.ts";
import { groupedNumber } from "../cli/units.ts";

export function lossText({ topic, partition, from, to }: Loss): string {
  return `${topic}/${partition}: messages from offset ${groupedNumber(from)} on were lost in a ` +
    `recovery; it goes on at ${groupedNumber(to)}`;
}

/** `onWaiting` and `onLoss` take what a consumer reports. `verb`: see `ProgressOptions`. */
export function readingProgress(
  client: Client,
  { topics, follow, verb }: { topics: readonly string[]; follow: boolean; verb: string },
  { terminal, json }: ResultOutput,
) {
  let waiting: string | null = null;
  const trouble = () => client.trouble ?? waiting;
  const idle = follow ? { idle: `there are no new messages of ${listed(topics)} yet` } : {};
  const progress = new Progress({
    terminal,
    clock: systemClock,
    verb,
    silent: json,
    trouble,
    ...idle,
  });
  const onLoss = (loss: Loss) => {
    const text = lossText(loss);
    progress.note(json ? JSON.stringify({ warning: text, ...loss }) : `warning: ${text}`);
  };
  return { progress, onLoss, onWaiting: (state: string | null) => void (waiting = state) };
}
