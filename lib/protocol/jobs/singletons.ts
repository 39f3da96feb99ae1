/**
 * PURE. A singleton job takes its id from an earlier job, its predecessor. See "Singleton jobs" in
 * `../../coordinator/jobs/DESIGN.md`.
 */

import { APPEND, harmlessBecause } from "../../base/requests/effects.ts";
import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { SINGLETON_JOBS_LEVEL } from "../../base/levels.ts";
import { partitionRef } from "../coordinators.ts";
import { batchMethod, method, partitionFields, readMethod } from "../method.ts";
import { appendedFields, uniqueFields } from "./job_ids.ts";
import type { Header } from "./only_group.ts";

export const SINGLETON_MODES = ["skip", "replace", "follow"] as const;
export type SingletonMode = typeof SINGLETON_MODES[number];

/**
 * What a job does to its predecessor. `replace` cancels it, `follow` cancels it unless it has started
 * and is still alive, and `wait` never cancels it.
 */
const SUCCESSION_KINDS = ["replace", "follow", "wait"] as const;
export const successionKind = t.word(...SUCCESSION_KINDS);

export interface Succession {
  readonly kind: typeof SUCCESSION_KINDS[number];
  /** The offset of the predecessor. */
  readonly offset: number;
}

/** Its value is the kind of the succession, a space, and the offset of the predecessor. */
const SUCCESSION_HEADER = "trilog-succeeds";

export function successionHeader({ kind, offset }: Succession): Header {
  return { key: SUCCESSION_HEADER, value: utf8(`${kind} ${offset}`) };
}

/** Returns what a message claims. Unless its batch is sealed, any producer may have written that. */
export function successionIn(headers: readonly Header[]): Succession | null {
  const value = headers.findLast(({ key }) => key === SUCCESSION_HEADER)?.value;
  const [, word, digits] = (value && /^(\w+) (\d{1,16})$/.exec(displayText(value))) ?? [];
  const kind = SUCCESSION_KINDS.find((one) => one === word);
  return kind === undefined ? null : { kind, offset: Number(digits) };
}

const later = { since: SINGLETON_JOBS_LEVEL, act: "add a singleton job" };

/**
 * Repeats an append that was a duplicate. The message takes the id if `singleton` allows that. Without
 * a mode, it takes only an id with a lifetime of 0 whose job has finished.
 */
export const takeIdMethod = batchMethod(
  "broker.take_id",
  APPEND,
  { ...partitionFields, ...uniqueFields, singleton: t.nullable(t.word(...SINGLETON_MODES)) },
  appendedFields,
  later,
);

const holderFields = { ...partitionFields, partitionRef, offset: t.whole, id: t.text };

/**
 * Returns the state of a job in the queue of its topic, or null if the topic has no queue with steps.
 * A job is `active` while a rerun of it is unfinished, and has `ended` once it is cancelled.
 */
export const idHolderMethod = readMethod(
  "groups.id_holder",
  holderFields,
  { state: t.nullable(t.word("active", "dead", "ended")) },
  later,
);

/** Applies a succession before the scan has reached the successor, whose message must be stored. */
export const succeedJobMethod = method(
  "groups.succeed_job",
  harmlessBecause("the scan applies the same succession"),
  { ...holderFields, kind: successionKind },
  {},
  later,
);
