/** Reading continues behind messages that a recovery has lost, but never silently. */

import { groupedNumber } from "../../base/text/units.ts";
import type { Audience } from "../application_wording.ts";
import { printWarning, type WarningAccess } from "../system_stderr.ts";
import type { Loss } from "./consumer_options.ts";

export function lossText({ topic, partition, from, to }: Loss): string {
  return `${topic}/${partition}: any messages from offset ${groupedNumber(from)} on were lost ` +
    `in a recovery or restore; reading continues at ${groupedNumber(to)}`;
}

/** The default of `onLoss`. Commands and servers report losses in their own formats. */
export function warnOfLoss(client: Audience & WarningAccess, loss: Loss): void {
  if (client.isApplication) (client.warn ?? printWarning)(lossText(loss));
}
