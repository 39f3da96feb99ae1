/**
 * PURE. This module names a work group as its user has declared it. The servers know only topics and
 * groups, but a group that reads only the topic with its own name is a queue, and one that is named
 * after an event is a subscription. The Python package has the same rules in `_terms.py`.
 */

import { eventOfGroup } from "../groups/subscriptions.ts";

export type QueueKind = "queue" | "subscription";

/** Returns what a work group with these topics is, or null if it is neither. */
export function queueKindOf(group: string, topics: readonly string[]): QueueKind | null {
  if (topics.length === 0) return null;
  if (topics.every((topic) => topic === group)) return "queue";
  return topics.every((topic) => topic === eventOfGroup(group)) ? "subscription" : null;
}

/** Returns `queue mail`, `subscription paid.receipt`, or else the name after the noun `otherwise`. */
export function groupLabel(group: string, topics: readonly string[], otherwise = "group"): string {
  return `${queueKindOf(group, topics) ?? otherwise} ${group}`;
}

/** A quoted text and the error of a handler come from the user, and stay as they are. */
const USERS_TEXT = /"(?:[^"\\]|\\.)*"|last error was: [^]*/;
/** A flag, a command or a dead-letter topic needs its noun. */
const NAMED = /(?<!-|trilog |letter )\b((?:queue or )?(?:work )?[Gg]roup|topic) ([\w.-]*[\w-])/;
const UNNAMED = /\b((?:the|its|a|an ordered|a debounced) )group\b/;
const TERMS = new RegExp([USERS_TEXT, NAMED, UNNAMED].map(({ source }) => source).join("|"), "g");

/**
 * Rewords a message about the topic and the group of a queue, the group of a subscription, or the
 * topic of an event.
 */
export function inQueueTerms(kind: QueueKind | "event", name: string, message: string): string {
  return message.replace(TERMS, (text, noun?: string, named?: string, article?: string) => {
    if (kind === (noun === "topic" ? "subscription" : "event")) return text;
    if (article !== undefined) return article + kind;
    if (named !== name) return text;
    return `${noun === "Group" ? kind[0].toUpperCase() + kind.slice(1) : kind} ${name}`;
  });
}
