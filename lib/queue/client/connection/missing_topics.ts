/** PURE. This module words the advice for a topic that does not exist. */

import { argumentWord, flagWord } from "../../../base/text/shell_words.ts";

export const UNDELETE_PAGE = "docs/operations/backup-and-restore.md#bring-back-a-deleted-queue";

/**
 * The restore comes first, because a new topic of that name would block it. The caller cannot know
 * whether the topic was a queue, which would keep its finished jobs for ever without the flag.
 */
export function missingTopicReason(topic: string): string {
  return "there is no such topic. If it was deleted by mistake, " +
    `\`trilog cluster restore FILE ${flagWord("only", topic)}\` brings it back. ` +
    `Otherwise create it with \`trilog topic create ${argumentWord(topic)}\`, and for a queue ` +
    "add --until-done";
}
