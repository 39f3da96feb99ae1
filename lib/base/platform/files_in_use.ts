/**
 * PURE. This module waits for files that are in use. Windows refuses to rename or remove a file that
 * a virus scanner, an indexer or a backup program has open, and to rename a directory with any open
 * file in it. Most such programs let go within milliseconds.
 */

/** The wait blocks the process, so a server must not wait much longer than this. */
export const IN_USE_WAIT_MS = 1_000;
const MAX_DELAY_MS = 100;

export interface InUseRules {
  isInUse(thrown: unknown): boolean;
  /** Blocks the process for this long. */
  block(durationMs: number): void;
}

export class FilesInUse {
  /** The paths that stayed in use through a whole wait, until an operation on them gets through. */
  private readonly held = new Set<string>();

  /**
   * Repeats `operation` while `path` is in use, and throws its last error after `waitMs`. Callers
   * try again later, and a file that is still held then fails at once instead of blocking again.
   */
  retry<T>(rules: InUseRules, path: string, operation: () => T, waitMs = IN_USE_WAIT_MS): T {
    const limitMs = this.held.delete(path) ? 0 : waitMs;
    for (let waitedMs = 0;;) {
      try {
        return operation();
      } catch (thrown) {
        if (!rules.isInUse(thrown)) throw thrown;
        if (waitedMs >= limitMs) {
          this.held.add(path);
          throw thrown;
        }
      }
      const delayMs = Math.min(waitedMs + 1, MAX_DELAY_MS);
      rules.block(delayMs);
      waitedMs += delayMs;
    }
  }
}
