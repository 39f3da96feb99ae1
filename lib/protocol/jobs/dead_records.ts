/**
 * PURE. This module defines the warning that the steps of dead jobs will stop a group, so that
 * workers, `trilog explain` and the alert agree on it.
 */

import { argumentWord } from "../../base/text/shell_words.ts";

/** The warning begins when dead jobs hold this part of the room in which new jobs start. */
export const DEAD_RECORDS_WARNING_RATIO = 0.5;

/** `label` names the group, such as `queue mail`. */
export function deadRecordsText(label: string, ratio: number): string {
  const percent = Math.min(100, Math.floor(100 * ratio));
  return `Dead jobs use ${percent} % of the memory that ${label} has for steps, and no new jobs ` +
    "start when it is full";
}

export function deadRecordsAdvice(group: string): string {
  return `Retry them, or discard them with \`trilog job cancel ` +
    `${argumentWord(group)} --state dead\`. With a ` +
    "dead-letter topic, they expire after the time that `trilog group set --keep-dead` sets";
}
