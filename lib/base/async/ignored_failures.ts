/**
 * PURE. This module is the one place where the error of a promise may be discarded. Any other
 * failure is passed on, shown to the user, or logged with `logFailure`. The linter checks that.
 */

/**
 * Returns a handler for a rejection that is expected and harmless, or that is reported elsewhere.
 * The reason says why, and only the reader of the code needs it. The promise resolves to `fallback`.
 */
export function ignoreBecause(reason: string): () => void;
export function ignoreBecause<const Fallback>(reason: string, fallback: Fallback): () => Fallback;
export function ignoreBecause(_reason: string, fallback?: unknown): () => unknown {
  return () => fallback;
}
