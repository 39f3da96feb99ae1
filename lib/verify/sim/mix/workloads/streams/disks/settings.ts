/** This module defines the settings of the workload `disks`. */

export const TOPIC = "bulk";

/** The ways in which space becomes free. `../../../../DESIGN.md` describes them. */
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
