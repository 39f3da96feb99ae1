/** This module defines the settings of the workload `disks`. */

export const TOPIC = "bulk";

/**
 * The ways in which space becomes free. `delete` lowers the size limit, as `no_writer` does in an idle
 * topic, and `delete_behind_job` after a delayed job was copied. In `until_done` a worker finishes the
 * jobs, among which `delayed_job` spreads delayed ones.
 */
export const CLEANUPS = [
  "delete",
  "no_writer",
  "compact",
  "until_done",
  "delayed_job",
  "delete_behind_job",
] as const;

export interface Settings {
  readonly cleanup: typeof CLEANUPS[number];
  readonly filledBy: "producers" | "another_program";
  /** Whether the other program also gets the space of the brokers' spare files. */
  readonly losesSpareFiles: boolean;
  /** The number of brokers whose disks become full. */
  readonly fullDisks: number;
  readonly partitions: number;
}
