/** PURE. This module words the refusal to retry dead jobs that have sent their messages at the end. */

import { counted } from "../../base/text/units.ts";

export const CLEANED_UP_REASON = "its clean-up message (sendAtEnd with ifDead) was already " +
  "sent, so a retry could use deleted resources. Add a new job instead, and cancel this one";

export function cleanedUpWarning(count: number): string {
  if (count === 1) return `1 dead job was not retried, because ${CLEANED_UP_REASON}`;
  return `${counted(count, "dead job")} were not retried, because their clean-up messages ` +
    "(sendAtEnd with ifDead) were already sent, so a retry could use deleted resources. " +
    "Add new jobs instead, and cancel these";
}
