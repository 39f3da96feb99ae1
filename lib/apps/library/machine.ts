/** This module defines the state machine that a user of the library writes. */

/** Says by which rules, and in which format, a machine must work. */
export interface VersionContext {
  /** The version that the cluster has at this point of its log. `upgrade` raises it. */
  readonly version: number;
}

/** Describes a command. It is the same on every member, and in every replay. */
export interface CommandContext extends VersionContext {
  /** The number of the command, counted from 1 without gaps. */
  readonly sequence: number;
  /** The leader's time in milliseconds since 1970. It never decreases. */
  readonly timeMs: number;
}

/**
 * A deterministic state machine. All its methods are synchronous. Commands and results are plain JSON
 * values. The items of a snapshot may also contain `undefined`, `NaN`, infinities, big integers, a
 * `Uint8Array` or a `Buffer`. An item may take 32 MiB as JSON, and shared references are not kept.
 */
export interface Machine {
  /** The highest version whose rules this code knows. The default is 1. */
  readonly version?: number;
  /**
   * Applies a command and returns its result. It must depend on nothing but the state and its
   * arguments. Return a refusal instead of throwing it, because a throw rolls nothing back.
   */
  apply(command: never, context: CommandContext): unknown;
  /** Returns the whole state as items, which are all read at once. A `Map` yields its entries. */
  snapshot(context: VersionContext): Iterable<unknown>;
  /** Loads the items of a snapshot into a new machine. They can be read once, during this call. */
  restore(items: Iterable<never>, context: VersionContext): void;
  /**
   * Replaces `snapshot` for a large state. The items are read in slices while later commands are
   * applied, and must show the state at the time of this call. A copy of a `Map` is not enough if
   * `apply` changes the objects in it.
   */
  freeze?(context: VersionContext): Iterable<unknown>;
  /**
   * Returns a number that depends on the state, so that members also notice a difference that no result
   * shows. It is called many times a second. Adding or changing it needs a new `version`, and under
   * the old version it must return the old value, which is 0 without this method.
   */
  checksum?(context: VersionContext): number;
  /** Releases the machine's resources, when the node stops or replaces it with a restored one. */
  dispose?(): void;
}

/** The type of a machine's commands. */
export type CommandOf<M extends Machine> = Parameters<M["apply"]>[0];

/** The type of a machine's results. */
export type ResultOf<M extends Machine> = M["apply"] extends (...given: never) => infer Result
  ? Result
  : never;
