/** PURE. This module words the advice for a topic that does not exist. */

import { argumentWord, flagWord } from "../../base/text/shell_words.ts";

export const UNDELETE_PAGE = "docs/operations/backup-and-restore.md#bring-back-a-deleted-queue";

/** A new topic of that name would block the restore. */
export function restoreInstead(topic: string): string {
  return `run \`trilog cluster restore FILE ${flagWord("only", topic)}\` instead`;
}

/**
 * The caller cannot know whether the topic is meant for a queue, which would keep its finished jobs for
 * ever without the flag.
 */
export function missingTopicReason(topic: string): string {
  return `there is no such topic. Create it with \`trilog topic create ${argumentWord(topic)}\`, ` +
    `and for a queue add --until-done. If it was deleted by mistake, ${restoreInstead(topic)}`;
}
