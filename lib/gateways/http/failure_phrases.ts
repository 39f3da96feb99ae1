/**
 * PURE. A failure says where its message names a group or a topic, so that a library can write the
 * name of its queue there without searching the text. See `lib/base/text/DESIGN.md`.
 */

import { errorAction } from "../../base/async/failures.ts";
import { sentenceOf, type TrilogError } from "../../base/errors.ts";
import type { PhraseKind } from "../../base/text/phrases.ts";

const NOUNS: readonly PhraseKind[] = ["group", "leading_group", "this_group", "topic"];

export type FailurePhrase = {
  readonly kind: string;
  /** It counts code points, which is how most languages index a string. */
  readonly start: number;
  readonly text: string;
  readonly name?: string;
};

/** Returns the phrases in their order. An action on a partition is one phrase as a whole. */
export function failurePhrases(error: TrilogError): FailurePhrase[] {
  const placed = sentenceOf(error).placedPhrases();
  const action = String(errorAction(error));
  const isOnPartition = placed
    .some(({ start, phrase }) => phrase.kind === "partition" && start < action.length);
  const nouns = placed
    .filter(({ start }) => !isOnPartition || start >= action.length)
    .filter(({ phrase }) => NOUNS.includes(phrase.kind))
    .map(({ start, phrase: { kind, text, fields } }) => (
      { kind, start: [...error.message.slice(0, start)].length, text, ...fields }
    ));
  return isOnPartition ? [{ kind: "partition_action", start: 0, text: action }, ...nouns] : nouns;
}
