/**
 * PURE. This module names a work group as its user has declared it. The servers know only topics and
 * groups, but a group that reads only the topic with its own name is a queue, and one that is named
 * after an event is a subscription. The Python package has the same words in `_terms.py`.
 */

import { eventOfGroup } from "../groups/subscriptions.ts";
import type { Wording } from "../../base/text/phrases.ts";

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

/** The words for a work group, for a text that is written by code that knows the group's topics. */
export interface GroupTerms {
  readonly noun: QueueKind | "group";
  /** The noun and the name, such as `queue mail`. */
  readonly label: string;
  /** The label at the start of a sentence. */
  readonly leading: string;
}

export function groupTerms(group: string, topics: readonly string[]): GroupTerms {
  const label = groupLabel(group, topics);
  return { noun: queueKindOf(group, topics) ?? "group", label, leading: capitalized(label) };
}

/**
 * Returns the words for the topic and the group of a queue, the group of a subscription, or the
 * topic of an event. Other topics and groups keep their nouns.
 */
export function queueWording(kind: QueueKind | "event", name: string): Wording {
  const ifOwn = (words: string) => (named: { readonly name: string }) =>
    named.name === name ? words : null;
  const label = `${kind} ${name}`;
  return {
    ...kind !== "subscription" && { topic: ifOwn(label) },
    ...kind !== "event" &&
      { group: ifOwn(label), leading_group: ifOwn(capitalized(label)), this_group: () => kind },
  };
}

function capitalized(text: string): string {
  return text[0].toUpperCase() + text.slice(1);
}
