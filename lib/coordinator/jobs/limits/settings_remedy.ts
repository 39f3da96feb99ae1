/**
 * PURE. This module finds the command that removes the stored settings with which a request
 * conflicts, as the request of a worker does after a rollback. It tries the request on the changed
 * settings, so that it repeats none of their rules.
 */

import { sentenceOf, TrilogError, withMessage } from "../../../base/errors.ts";
import type { WorkSettings } from "../../../protocol/jobs/work.ts";
import { featureConflict } from "./feature_settings.ts";
import { argumentWord } from "../../../base/text/shell_words.ts";
import { sentence } from "../../../base/text/sentence.ts";

type Removal = (settings: WorkSettings) => Partial<WorkSettings>;

/** The effects of the flags of `trilog group set`. An earlier flag is avoided in favour of a later one. */
const REMOVALS: Readonly<Record<string, Removal>> = {
  "--clear-history": () => ({ history: null }),
  "--backoff 1s..10m": () => ({ backoffMs: 1_000, longestBackoffMs: 600_000 }),
  "--unordered": () => ({ ordered: false }),
  "--no-fair": () => ({ perKey: null }),
  "--no-debounce": ({ ordered, isOrderImplied }) => ({
    debounce: null,
    ordered: ordered && !isOrderImplied,
    isOrderImplied: false,
  }),
};

/** Returns `apply(current)`. If that throws, the error names the command that helps, if any does. */
export function applyOrAdvise(
  group: string,
  current: WorkSettings,
  apply: (settings: WorkSettings) => WorkSettings,
): WorkSettings {
  const outcome = attempt(() => apply(current));
  if (!(outcome instanceof TrilogError)) return outcome;
  const helps = (flags: readonly string[]) => {
    const changed = flags.reduce((one, flag) => ({ ...one, ...REMOVALS[flag](one) }), current);
    return featureConflict(group, changed, []) === null &&
      !(attempt(() => apply(changed)) instanceof TrilogError);
  };
  const flags = subsetsOf(Object.keys(REMOVALS)).find(helps);
  if (flags === undefined) throw outcome;
  const command = `trilog group set ${argumentWord(group)} ${flags.join(" ")}`;
  throw withMessage(
    outcome,
    sentence`${sentenceOf(outcome)}. To remove the conflicting settings, run ${command}`,
  );
}

function attempt(apply: () => WorkSettings): WorkSettings | TrilogError {
  try {
    return apply();
  } catch (thrown) {
    if (thrown instanceof TrilogError) return thrown;
    throw thrown;
  }
}

/** Each subset precedes those that contain it. */
function subsetsOf([first, ...others]: readonly string[]): string[][] {
  if (first === undefined) return [[]];
  const subsets = subsetsOf(others);
  return [...subsets, ...subsets.map((subset) => [first, ...subset])];
}
