/** Changes for Kafka clients, and what became of them. */

import type { Clock } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { kafkaError, kafkaErrorOf } from "./error_codes.ts";
import { Stretch } from "./parts.ts";

/** Time for the managers to carry out a change. */
export const CHANGE_MS = 5_000;

/** What became of one change, for the client. */
export interface Outcome {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

/** Runs a change; its failure becomes a code and a text. */
export async function outcomeOf(change: () => unknown): Promise<Outcome> {
  return (await resultOf(change, null))[0];
}

/** The same with the result, or with `otherwise` where it fails. */
export async function resultOf<Result, const Other>(
  work: () => Promise<Result> | Result,
  otherwise: Other,
): Promise<readonly [Outcome, Result | Other]> {
  try {
    return [{ errorCode: kafkaError.none, errorMessage: null }, await work()];
  } catch (thrown) {
    const { message: errorMessage } = toTrilogError(thrown);
    return [{ errorCode: kafkaErrorOf(thrown), errorMessage }, otherwise];
  }
}

/** Carries out `atOnce` changes at a time, in the client's order. */
export async function outcomesOf<Item extends { readonly name: string }>(
  clock: Clock,
  items: readonly Item[],
  change: (item: Item) => Promise<unknown>,
  atOnce = 1,
): Promise<(Outcome & { readonly name: string })[]> {
  const outcomes = [];
  const stretch = new Stretch(clock);
  for (let at = 0; at < items.length; at += atOnce) {
    if (stretch.leftMs <= 0) await stretch.pause();
    const some = items.slice(at, at + atOnce)
      .map(async (item) => ({ name: item.name, ...await outcomeOf(() => change(item)) }));
    outcomes.push(...await Promise.all(some));
  }
  return outcomes;
}
