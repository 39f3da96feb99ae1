/** This module declares the log lines of a job, as an application reads them. */

/** A line that a handler has logged. */
export interface JobLogLine {
  /** The time on the worker's clock, in milliseconds since the Unix epoch. */
  readonly atMs: number;
  /** The number of the attempt that logged the line. */
  readonly attempt: number;
  /** The text, of at most 2 KiB. It may contain any character, so escape it where you show it. */
  readonly text: string;
}
