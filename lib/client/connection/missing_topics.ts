/** PURE. This module words the advice for a topic that does not exist. */

import { argumentWord, flagWord } from "../../base/text/shell_words.ts";
import { phrase, type Sentence, sentence } from "../../base/text/sentence.ts";

export const UNDELETE_PAGE = "docs/operations/backup-and-restore.md#bring-back-a-deleted-queue";

/** A new topic of that name would block the restore. */
export function restoreInstead(topic: string): string {
  return `run \`trilog cluster restore FILE ${flagWord("only", topic)}\` instead`;
}

/**
 * The caller cannot know whether the topic is meant for a queue, which would keep its finished jobs for
 * ever without the flag.
 */
export function missingTopicReason(topic: string): Sentence {
  const command = `\`trilog topic create ${argumentWord(topic)}\``;
  const create = phrase("create_topic", `${command}, and for a queue add --until-done`, { topic });
  const restore = `If it was deleted by mistake, ${restoreInstead(topic)}`;
  return sentence`there is no such topic. Create it with ${create}. ${restore}`;
}
