/** PURE. A filter by error matches what a list of jobs shows, and the stack only on request. */

interface StoredError {
  readonly message: string;
  readonly stack: string | null;
}

/** A failed step puts its own name before that of the error. */
const STEP_PREFIX = /^In step .*?: /;

/** Returns `TypeError: message`. JavaScript's workers report the name only in the stack's first line. */
function headline({ message, stack }: StoredError): string {
  const end = stack?.indexOf(`: ${message}`) ?? -1;
  const name = end < 0 ? "" : stack!.slice(0, end).replace(STEP_PREFIX, "");
  return name === "" || name.includes("\n") ? message : `${name}: ${message}`;
}

/**
 * Returns a test for the errors whose name or message contains `error`, and whose stack contains
 * `stack`, ignoring case. It caches its results, because many jobs share the same texts.
 */
export function errorMatcher(error: string, stack?: string | null): (one: StoredError) => boolean {
  const [inHeadline, inStack] = [error.toLowerCase(), stack?.toLowerCase() ?? ""];
  const results = new Map<string, Map<string | null, boolean>>();
  return (one) =>
    results.getOrInsertComputed(one.message, () => new Map()).getOrInsertComputed(
      one.stack,
      () =>
        headline(one).toLowerCase().includes(inHeadline) &&
        (one.stack ?? "").toLowerCase().includes(inStack),
    );
}
