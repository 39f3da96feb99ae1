/**
 * PURE. This module decides from periodic observations whether a fault lasts. It counts observations
 * and not time, so that a pause of this process proves nothing.
 */

/** A restarted peer is redialled within three seconds, and must not count as a broken link. */
const FAILURES_TO_BEGIN = 5;
/** A success outweighs only part of a failure, so that a fault that comes and goes adds up. */
const SUCCESS_WEIGHT = 1 / 4;
const SUCCESSES_TO_END = 10;

export class LastingFault {
  isActive = false;
  private score = 0;
  private successesInARow = 0;

  observe(hasFailed: boolean): void {
    this.successesInARow = hasFailed ? 0 : this.successesInARow + 1;
    this.score = Math.max(0, this.score + (hasFailed ? 1 : -SUCCESS_WEIGHT));
    if (this.successesInARow >= SUCCESSES_TO_END) this.score = 0;
    this.isActive = this.isActive ? this.score > 0 : this.score >= FAILURES_TO_BEGIN;
  }
}
