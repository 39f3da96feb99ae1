/** This module derives the id of a rerun from that of its original. */

import { hexOf, utf8Length } from "../../base/encoding/bytes.ts";
import { MAX_ID_BYTES } from "../../protocol/jobs/job_ids.ts";
import { RERUN_MARK, stemOfRerun } from "../../protocol/jobs/reruns.ts";
import { formatJobAddress, type JobAddress } from "../../protocol/jobs/job_address.ts";
import { idHashOf } from "../jobs/job_ids.ts";
import { isValidJobId } from "../jobs/job_message.ts";

/** So many UTF-16 code units of a long id leave room for its hash and for any suffix. */
const KEPT_ID_LENGTH = 128;
const MAX_GROUP_LENGTH_IN_ID = 40;
/** No suffix has more bytes. */
const MAX_SUFFIX_BYTES = 88;

export interface NamedJob extends JobAddress {
  readonly queue: string;
  readonly id: string | null;
  readonly isImitation: boolean;
}

export function isRerunWith(tag: string, { id }: Pick<NamedJob, "id">): boolean {
  return id?.endsWith(RERUN_MARK + tag) ?? false;
}

/**
 * The suffix replaces that of an earlier rerun. A filter that matches a job and its reruns therefore
 * adds one job, and does not double their number with each call. An imitation keeps its whole id,
 * because its rerun would otherwise take the place of the job that it seems to repeat.
 */
export function rerunIdOf(job: NamedJob, tag: string): string {
  const groupPart = groupPartOf(job.queue, job.topic);
  const base = baseOf(job.id ?? "", groupPart, job.isImitation) || formatJobAddress(job);
  const suffix = groupPart + RERUN_MARK + tag;
  return (isValidJobId(base + suffix) ? base : shortened(base)) + suffix;
}

/** Returns the stems that the reruns of an id can have, with any tag and in any topic of a group. */
export function stemsFor(id: string, group: string, isImitation: boolean): string[] {
  return ["", groupPartOf(group, null)].flatMap((groupPart) => {
    const base = baseOf(id, groupPart, isImitation);
    const mayBeShortened = utf8Length(base) > MAX_ID_BYTES - MAX_SUFFIX_BYTES;
    return [base + groupPart, ...mayBeShortened ? [shortened(base) + groupPart] : []];
  });
}

/**
 * Returns the reruns of an id whose job may be forgotten. If the id is the stem of a rerun, it is not
 * that of a rerun itself, whatever it looks like.
 */
export function rerunsOfId<Job>(
  id: string,
  group: string,
  withStem: (stem: string) => Job[],
): Job[] {
  const own = stemsFor(id, group, true).flatMap(withStem);
  return own.length > 0 ? own : stemsFor(id, group, false).flatMap(withStem);
}

/** Returns the hash of an id in hexadecimal if a stem may be its shortened form, or else null. */
export function hashInStem(stem: string): string | null {
  return /~([0-9a-f]{32})$/.exec(stem)?.[1] ?? null;
}

/** Returns a beginning that an id shares with those of all its reruns. */
export function sharedPrefixOf(id: string): string {
  const prefix = (stemOfRerun(id) || id).slice(0, KEPT_ID_LENGTH);
  return prefix.isWellFormed() ? prefix : prefix.slice(0, -1);
}

function baseOf(id: string, groupPart: string, isImitation: boolean): string {
  const stem = isImitation ? null : stemOfRerun(id);
  return stem?.endsWith(groupPart) ? stem.slice(0, stem.length - groupPart.length) : stem ?? id;
}

function shortened(id: string): string {
  return `${id.slice(0, KEPT_ID_LENGTH).toWellFormed()}~${hexOf(idHashOf(id))}`;
}

/** The groups of a topic share its ids, and two of them may run one job again with the same tag. */
export function groupPartOf(group: string, topic: string | null): string {
  if (group === topic) return "";
  return `~${group.length > MAX_GROUP_LENGTH_IN_ID ? hexOf(idHashOf(group)) : group}`;
}
