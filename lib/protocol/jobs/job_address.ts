/** PURE. This module formats and parses the address of a job, which is `TOPIC/PARTITION/OFFSET`. */

import { TrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { visible } from "../../base/text/visible.ts";

/** The parts of a job's address. */
export interface JobAddress {
  /** The name of the topic. */
  readonly topic: string;
  /** The partition number, starting at 0. */
  readonly partition: number;
  /** The offset of the message in its partition, starting at 0. */
  readonly offset: number;
}

/** Returns the address of a job, such as `mail/0/1234`. */
export function formatJobAddress({ topic, partition, offset }: JobAddress): string {
  return `${topic}/${partition}/${offset}`;
}

/** Parses the address of a job. Throws `invalid_argument` if the text is not an address. */
export function parseJobAddress(address: string): JobAddress {
  return parse(address, "");
}

/** Like {@link parseJobAddress}, for the places that can also select a job by its id. */
export function parseJobReference(address: string): JobAddress {
  return parse(address, ". For a job's id, use { id } in the library or --id in a command");
}

function parse(address: string, advice: string): JobAddress {
  const [, topic, ...digits] = /^([^/]+)\/(\d{1,16})\/(\d{1,16})$/.exec(address) ?? [];
  const [partition, offset] = digits.map(Number);
  if (isValidName(topic) && Number.isSafeInteger(partition) && Number.isSafeInteger(offset)) {
    return { topic, partition, offset };
  }
  const shown = visible(String(address));
  const reason = "an address has the form TOPIC/PARTITION/OFFSET, such as mail/0/1234";
  throw new TrilogError("invalid_argument", `Cannot use job address ${shown}: ${reason}${advice}`);
}
