/** These options decide how values are converted to and from JSON. */

/** How a program converts values to and from JSON. The cluster does not store these options. */
export interface ValueOptions {
  /**
   * Whether an integer beyond 2^53 - 1 is read as a `bigint`, and a `bigint` may be sent. Smaller
   * integers are always read as numbers. Defaults to true. With false, such an integer is rounded.
   */
  readonly exactIntegers?: boolean | undefined;
  /**
   * Whether a value is refused if JSON would lose a part of it, such as `NaN` or a nested `Map`.
   * Defaults to true. With false, it is sent without that part.
   */
  readonly strictValues?: boolean | undefined;
}
