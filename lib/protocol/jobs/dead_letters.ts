/**
 * PURE. This module declares the methods that report dead letters in transit. A server waits for
 * those letters before it deletes the messages from which they are copied.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { counted } from "../../base/text/units.ts";
import { partitionFields, readMethod } from "../method.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import { phrase, sentence, type Text } from "../../base/text/sentence.ts";
import { groupNoun } from "../nouns.ts";

/** Dead jobs of one share partition that have no dead letter yet. */
const unsentLetters = t.record({
  group: t.name,
  /** All topics of the group. */
  topics: t.list(t.name),
  deadLetterTopic: t.name,
  count: t.whole,
  /**
   * `sending` means that letters keep arriving, and `stalled` that none has for a while. `refused`
   * means that the dead-letter topic does not accept them, and `missing` that it or the jobs' topic
   * no longer exists.
   */
  state: t.word("sending", "stalled", "refused", "missing", "disk_full"),
  /** The last error, or null if there was none. */
  reason: t.nullable(t.text),
});
export type UnsentLetters = t.Decoded<typeof unsentLetters>;

/**
 * Waits up to a second for the letters of the jobs of a topic that are dead now, and returns those
 * that are still unsent.
 */
export const flushDeadLettersMethod = readMethod(
  "groups.flush_dead_letters",
  { ...partitionFields, topic: t.name },
  { unsent: t.list(unsentLetters) },
);

/** The dead jobs of one share partition that wait to be copied to the dead-letter topic. */
const letterLag = t.record({
  topic: t.name,
  partition: t.whole,
  count: t.whole,
  /** How many of them the dead-letter topic has refused. */
  refused: t.whole,
  /** The time since the first of them died. */
  lagMs: t.whole,
  /** The last error, or null if there was none. */
  reason: t.nullable(t.text),
});
export type LetterLag = t.Decoded<typeof letterLag>;

/** Returns the partitions of a group that have dead jobs without a dead letter. */
export const deadLetterLagMethod = readMethod(
  "groups.dead_letter_lag",
  { ...partitionFields, group: t.name },
  { partitions: t.list(letterLag) },
);

const MIN_RETRY_TIMEOUT_MS = 2_500;

/** A request with a short timeout is close to its caller's deadline, so no retry would fit. */
export function leavesTimeToRetry(timeoutMs: number): boolean {
  return timeoutMs >= MIN_RETRY_TIMEOUT_MS;
}

/**
 * Returns the error for an action that would lose letters. `timeoutMs` is the timeout of the request.
 * The error is retryable only while another attempt may succeed, because a client that runs out of
 * time would report the timeout instead of this reason.
 */
export function unsentLettersError(
  action: Text,
  unsent: UnsentLetters,
  timeoutMs: number,
): TrilogError {
  const { group, deadLetterTopic, count, state, reason } = unsent;
  const remedy = state === "refused" ? "Change that topic's settings and try again" : "Try again";
  const jobs = `${counted(count, "dead job")} without a copy in the dead-letter topic ` +
    `${deadLetterTopic}${reason === null ? "" : ` (${reason})`}`;
  const command = `\`trilog group dead ${argumentWord(group)} --drop\``;
  const drop = phrase("drop_dead_jobs", command, { group });
  const advice = sentence`${remedy}, or discard the dead jobs with ${drop}`;
  return new TrilogError(
    state === "refused" ? "group_not_empty" : "unavailable",
    sentence`Cannot ${action}: ${groupNoun(group)} has ${jobs}. ${advice}`,
    { retryable: state === "sending" && leavesTimeToRetry(timeoutMs) },
  );
}

/**
 * Throws if the deletion of a topic must wait for letters. A full disk is no reason to wait, because
 * deleting a topic may be the only way to free space.
 */
export function requireTopicDeletable(
  action: Text,
  unsent: readonly UnsentLetters[],
  timeoutMs: number,
): void {
  const obstacle = unsent.find(({ state }) => state !== "missing" && state !== "disk_full");
  if (obstacle !== undefined) throw unsentLettersError(action, obstacle, timeoutMs);
}
