/** PURE. This module describes the headers that `../server/attempt_headers.ts` reads. */

import type { Declaration } from "../schema/declaration.ts";
import { type Fields, optional } from "../schema/object_schema.ts";
import { shortText, whole, word } from "../schema/schema.ts";

const ID_HEADER = {
  "Trilog-Request-Id": optional(
    shortText(128),
    "A new id for each change, which all its attempts share, in ASCII without spaces. It also stands for an omitted `request_id`.",
  ),
};

const EXPIRY_HEADERS = {
  "Trilog-Retry": optional(
    word("true", "false"),
    "With `false`, no other attempt has been sent, so the response does not wait until the outcome is stored. With `true`, a retry or cancellation of jobs fails with `outcome_unknown` instead of returning a count that may omit the jobs of an earlier attempt.",
  ),
  "Trilog-Sent-At": optional(
    whole,
    "The time of this attempt, in milliseconds since 1970. The time of a slow upload is not counted for a first attempt. If it is over 40 seconds old or over 5 seconds ahead, the attempt fails with `request_expired`, and `time_ms` has the time of the cluster.",
  ),
};

export const ATTEMPT_HEADERS: Fields = { ...ID_HEADER, ...EXPIRY_HEADERS };

export function attemptHeadersOf({ effect, takes }: Declaration): Fields {
  const takesId = effect.isAdministrative || takes?.request_id !== undefined;
  return { ...takesId && ID_HEADER, ...effect.expires && EXPIRY_HEADERS };
}
