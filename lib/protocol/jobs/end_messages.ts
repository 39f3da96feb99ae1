/** PURE. This module checks the messages that a job stores for its end. */

import type { SentMessage } from "./job_messages.ts";
import { EXPIRES_HEADER, NOT_BEFORE_HEADER } from "./work.ts";

/** Returns why a message cannot wait for the end of its job, or null if it can. */
export function problemOfEndMessage({ headers }: SentMessage): string | null {
  if (!headers.some(({ key }) => key === NOT_BEFORE_HEADER || key === EXPIRES_HEADER)) return null;
  return "a clean-up message (sendAtEnd or send_at_end) can have neither a delay nor an expiry, " +
    "because those would count from now and not from the end of the job. Let the job that " +
    "receives it sleep instead";
}
