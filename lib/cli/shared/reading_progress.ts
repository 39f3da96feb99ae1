/**
 * This module reports the progress of commands that read topics. It also reports why a command is
 * waiting, and any messages that were lost.
 */

import { listed } from "../../base/text/listed.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Client } from "../../client/client.ts";
import type { Loss } from "../../client/consumer/consumer_options.ts";
import { lossText } from "../../client/consumer/losses.ts";
import { Progress } from "../../terminal/progress.ts";
import type { ResultOutput } from "../../terminal/terminal.ts";

/**
 * Returns a progress line, and the `onWaiting` and `onLoss` callbacks to pass to a consumer. `verb`
 * is the word with which the progress line counts messages, such as "consumed".
 */
export function readingProgress(
  client: Client,
  { topics, follow, verb }: { topics: readonly string[]; follow: boolean; verb: string },
  { terminal, json }: ResultOutput,
) {
  let waitReason: string | null = null;
  const stallReason = () => client.trouble ?? waitReason;
  const idle = follow ? { idle: `there are no new messages in ${listed(topics)} yet` } : {};
  const progress = new Progress({
    terminal,
    clock: systemClock,
    verb,
    silent: json,
    stallReason,
    ...idle,
  });
  const onLoss = (loss: Loss) => {
    const text = lossText(loss);
    progress.printLine(json ? JSON.stringify({ warning: text, ...loss }) : `warning: ${text}`);
  };
  return { progress, onLoss, onWaiting: (state: string | null) => void (waitReason = state) };
}
