/** This module defines the error with which `simulate` rejects. */

/** The kinds of mistake that `simulate` tells apart. */
export type SimulationFailure =
  | "throws"
  | "not_deterministic"
  | "incomplete_snapshot"
  | "changing_freeze"
  | "differs_from_previous"
  | "cluster_failed";

const EXPLANATIONS: Readonly<
  Record<SimulationFailure, readonly [problem: string, remedy: string]>
> = {
  throws: ["it fails", "Return refusals as plain values, because a throw rolls nothing back"],
  not_deterministic: [
    "it is not deterministic",
    "Take times and numbers from the command or its context, and share no state between machines",
  ],
  incomplete_snapshot: [
    "a copy from its snapshot differs",
    "Let snapshot and restore cover every field",
  ],
  changing_freeze: [
    "its frozen items have changed",
    "Let freeze return a view that later commands do not change",
  ],
  differs_from_previous: [
    "it differs from its previous release",
    "Use new rules and snapshots only if the context has a higher version than that release",
  ],
  cluster_failed: [
    "its cluster has failed",
    "Raise the option commands, in order to find the command",
  ],
};

const MAX_SHOWN_LENGTH = 300;

/** A mistake in a machine, which the same seed finds again. */
export class SimulationError extends Error {
  /** The name that `toString` prints. */
  override readonly name = "SimulationError";

  /** `command` is the one at which the mistake has shown, with its number and its JSON. */
  constructor(
    readonly code: SimulationFailure,
    readonly seed: number,
    readonly command: { readonly sequence: number; readonly text: string } | null,
    detail: string,
    cause?: unknown,
  ) {
    const [problem, remedy] = EXPLANATIONS[code];
    const place = command === null
      ? ""
      : ` at command ${command.sequence}, ${command.text.slice(0, MAX_SHOWN_LENGTH)},`;
    super(
      `Cannot replicate the machine: ${problem}${place} with seed ${seed}.\n${detail}.\n${remedy}`,
      cause === undefined ? undefined : { cause },
    );
  }
}
