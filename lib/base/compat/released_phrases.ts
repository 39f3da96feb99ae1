/**
 * PURE. Some messages arrive as text alone: those of servers up to release 0.9.0, the frozen
 * refusals of state machines, and those in released formats that have no room for phrases. This
 * table finds their phrases. A server applies it to each error that it sends, so a client needs it
 * only for earlier servers and for those formats.
 *
 * Clients up to that release look for the same words, so servers must keep them.
 */

import type { PhraseKind } from "../text/phrases.ts";
import { type Part, phraseOf, Sentence, type Text } from "../text/sentence.ts";

/**
 * The groups of a pattern are the fields of its kind, in their declared order. Of two matches that
 * overlap, the earlier row wins. A kind of null keeps its match as fixed text.
 */
const PHRASES: readonly (readonly [kind: PhraseKind | null, pattern: RegExp])[] = [
  // A quoted text and the error of a handler come from the user.
  [null, /"(?:[^"\\]|\\.)*"|last error was: [^]*/g],
  ["tls_needed", /\(TLS needs --tls-ca\)/g],
  ["tls_unwanted", /\(remove --tls-ca\)/g],
  ["peers_of_other_node", /(?<=in its )--peers(?=, but )/g],
  ["own_peers", /(?<=this node's )--peers/g],
  ["peers_setting", /--peers(?= must name)/g],
  ["different_name", /a different --id/g],
  ["lift_level_limit", /, or restart them without --max-level/g],
  ["add_member_first", /(?<=; )add (\S+)=(\S+) first/g],
  ["replace_member", /replace (\S+) with \1=([\w.:[\]-]+)/g],
  ["address_in_use", /the address is in use/g],
  ["end_suspended_process", /\. A suspended process \(Ctrl-Z\) .*`kill -9`/g],
  ["lift_retention", /run trilog topic alter (?:-- )?(\S+) --retention-time 0$/g],
  ["raise_message_limit", /`trilog topic alter (?:-- )?(\S+) --max-message-bytes SIZE`/g],
  ["drop_dead_jobs", /`trilog group dead (?:-- )?(\S+) --drop`$/g],
  ["create_topic", /`trilog topic create (?:-- )?(\S+)`, and for a queue add --until-done/g],
  ["complete_in_time", /(?<=^Cannot )complete request in time(?=: )/g],
  ["this_request", /(?<=^Cannot determine the outcome of )request(?=: )/g],
  ["partition", /(?<=^Cannot [^:"]* )[\w.-]+\/\d+(?=: )/g],
  ["member_change", /(?<=^Cannot )(?:(?:add|remove) \S+|replace \S+ with \S+)(?=: )/g],
  ["this_group", /(?<=\b(?:the|its|a|an ordered|a debounced) )group\b/g],
  // The noun in a flag, in a command or in "dead-letter topic" is fixed text.
  ["group", /(?<!-|trilog |letter )\b(?:queue or )?(?:work )?group ([\w.-]*[\w-])/g],
  ["leading_group", /\bGroup ([\w.-]*[\w-])/g],
  ["topic", /(?<!-|trilog |letter )\btopic ([\w.-]*[\w-])/g],
];

interface Span {
  readonly start: number;
  readonly end: number;
  readonly part: Part;
}

/** A message that has phrases may still quote a frozen refusal, so its fixed text is searched too. */
export function releasedSentence(message: Text): Sentence {
  const [given, text] = [Sentence.of(message), String(message)];
  const spans: Span[] = given.placedPhrases()
    .map(({ start, phrase }) => ({ start, end: start + phrase.text.length, part: phrase }));
  const taken: Pick<Span, "start" | "end">[] = [...spans];
  for (const [kind, pattern] of PHRASES) {
    for (const match of text.matchAll(pattern)) {
      const [start, end] = [match.index, match.index + match[0].length];
      if (kind !== null) {
        if (taken.some((other) => other.start < end && start < other.end)) continue;
        spans.push({ start, end, part: phraseOf(kind, match[0], match.slice(1)) });
      }
      taken.push({ start, end });
    }
  }
  spans.sort((a, b) => a.start - b.start);
  const parts = spans.flatMap(({ start, part }, index) => [
    text.slice(spans[index - 1]?.end ?? 0, start),
    part,
  ]);
  return new Sentence([...parts, text.slice(spans.at(-1)?.end ?? 0)]);
}
