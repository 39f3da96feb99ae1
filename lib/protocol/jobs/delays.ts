/**
 * PURE. This module validates the delays of jobs. The library, the commands and the HTTP API all
 * use it, so that each of them honours and refuses the same values.
 */

import { TrilogError } from "../../base/errors.ts";
import { formatDuration } from "../../base/text/units.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import { phrase, type Sentence, sentence } from "../../base/text/sentence.ts";
import { topicNoun } from "../nouns.ts";

/**
 * The limit of 100 years. It applies to a job's initial delay, to the delay before a redelivery, to
 * a job's time to live, and to the time for which a job id is remembered.
 */
export const MAX_DELAY_MS = 36_525 * 86_400_000;

/** The latest time that a job can have. Later ones would not be safe integers after encoding. */
export const MAX_JOB_TIME_MS = 2 ** 50;

/**
 * Returns the time that the text of a header holds, or 0 if it holds none. Any producer can write
 * any text into such a header, so this function never throws. It rounds a fraction up, and limits
 * the time to {@link MAX_JOB_TIME_MS}.
 */
export function timeOfHeader(text: string): number {
  const timeMs = Number(text);
  return timeMs > 0 ? Math.min(Math.ceil(timeMs), MAX_JOB_TIME_MS) : 0;
}

/**
 * Returns a delay in whole milliseconds. A fraction is rounded up, so that a job never runs early.
 * Throws `invalid_argument` unless the delay is a number from 0 to {@link MAX_DELAY_MS}. `name` is
 * the option, flag or parameter as the user wrote it.
 */
export function validDelayMs(name: string, delayMs: unknown): number {
  const isNumber = typeof delayMs === "number" && !Number.isNaN(delayMs);
  if (isNumber && delayMs >= 0 && delayMs <= MAX_DELAY_MS) return Math.abs(Math.ceil(delayMs));
  const fault = !isNumber ? "not a number" : delayMs < 0 ? "negative" : "too long";
  const reason = `it is ${fault}. Use a duration from 0 to 100 years`;
  throw new TrilogError("invalid_argument", `Cannot use ${name}: ${reason}`);
}

/**
 * Explains that a topic's retention may delete a job before it is due, or returns null if the job
 * will be due first.
 */
export function retentionConflict(
  topic: { readonly name: string; readonly settings: { readonly retentionMs: number } },
  delayMs: number,
): Sentence | null {
  const { name, settings: { retentionMs } } = topic;
  if (retentionMs === 0 || delayMs < retentionMs) return null;
  const state = sentence`the retention time of ${topicNoun(name)} is ${
    formatDuration(retentionMs)
  }`;
  const risk = `a job that is delayed by ${
    formatDuration(delayMs)
  } may be deleted before it is due`;
  const command = `run trilog topic alter ${argumentWord(name)} --retention-time 0`;
  const remedy = phrase("lift_retention", command, { topic: name });
  return sentence`${state}, so ${risk}. Use a shorter delay, or ${remedy}`;
}
