/** PURE. An option of a job is refused if the declared settings of its queue would defeat it. */

import { displayText } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { BytesOrText } from "../producer/outgoing.ts";

export interface DefeatingSettings {
  readonly ordered?: boolean | undefined;
  readonly debounce?: unknown;
}

interface JobOptions {
  readonly id?: string | undefined;
  readonly key?: BytesOrText | null | undefined;
  readonly priority?: string | undefined;
  readonly singleton?: unknown;
}

/** Throws `invalid_argument`. Invalid options are left to their own checks. */
export function requireEffectiveOptions(
  queue: string,
  { ordered, debounce }: DefeatingSettings,
  options: JobOptions | undefined,
): void {
  // A debounced queue is also ordered.
  if ((ordered || debounce) && (options?.priority === "high" || options?.priority === "low")) {
    const reason =
      `queue ${queue} is ordered, so it has no priorities. Remove the option, or use ` +
      "another queue for urgent jobs";
    throw new TrilogError("invalid_argument", `Cannot use option priority: ${reason}`);
  }
  if (debounce && options && !options.singleton && isIdTheKey(options)) {
    const reason = `queue ${queue} is debounced, and the id is the job's key, so every later job ` +
      "with that key would be dropped as a duplicate. Remove the option";
    throw new TrilogError("invalid_argument", `Cannot use option id: ${reason}`);
  }
}

function isIdTheKey({ id, key }: JobOptions): boolean {
  if (typeof id !== "string") return false;
  return id === (key instanceof Uint8Array ? displayText(key) : key);
}
