/** This module declares the types of the settings `perKey`, `debounce` and `history`. */

/** A limit on how many jobs with one key start within a period. */
export interface KeyRate {
  /** The number of jobs, which is at least 1. */
  readonly limit: number;
  /** The length of the period, in milliseconds. It is at most an hour. */
  readonly periodMs: number;
}

/** Fairness and limits for each key. Every limit implies fairness. */
export interface PerKeyOptions {
  /** Whether the keys take turns, so that the jobs of one key cannot delay those of the others. */
  readonly fair?: boolean | undefined;
  /** The maximum number of running jobs with one key. */
  readonly concurrency?: number | null | undefined;
  /** The rate limit of each key. */
  readonly rate?: KeyRate | null | undefined;
}

/** The fairness and the limits for each key that a group has. */
export interface PerKeySettings {
  /** The keys of a group with this setting always take turns. */
  readonly fair: true;
  /** The maximum number of running jobs with one key, or null if there is no limit. */
  readonly concurrency: number | null;
  /** The rate limit of each key, or null if there is none. */
  readonly rate: KeyRate | null;
}

/** Makes only the last job of a burst with one key run. A debounced group is ordered. */
export interface DebounceOptions {
  /** The time without a newer job after which a job runs. With 0, it waits only for a running job. */
  readonly quietMs: number;
  /** The longest time for which a burst delays its last job. Defaults to ten times `quietMs`. */
  readonly longestMs?: number | undefined;
}

/** The debouncing that a group has. */
export interface DebounceSettings extends DebounceOptions {
  /** The longest time for which a burst delays its last job. */
  readonly longestMs: number;
}

/** Where finished jobs are kept, and for how long. Missing topics are created. */
export interface HistoryOptions {
  /** The topic with an entry for each finished job. Defaults to the group's name and `.history`. */
  readonly topic?: string | undefined;
  /** The topic of log lines. Defaults to `topic` and `.logs`. With null, no lines are stored. */
  readonly logTopic?: string | null | undefined;
  /** Whether the inputs of jobs are kept. A history keeps its choice, and a new one has true. */
  readonly inputs?: boolean | undefined;
  /** The retention time of each topic. A new topic defaults to 7 days, and others keep theirs. */
  readonly keepMs?: number | null | undefined;
  /** The retention size of each topic. A new topic defaults to 1 GiB, and others keep theirs. */
  readonly keepBytes?: number | null | undefined;
}

/** The history that a group has. */
export interface HistorySettings {
  /** The topic with an entry for each finished job. */
  readonly topic: string;
  /** The topic of log lines, or null if they are not stored. */
  readonly logTopic: string | null;
  /** Whether the inputs of jobs are kept. */
  readonly inputs: boolean;
  /** The retention time of its topics. It is null if they have none, differ or cannot be read. */
  readonly keepMs: number | null;
  /** The retention size of its topics. It is null if they have none, differ or cannot be read. */
  readonly keepBytes: number | null;
}
