/**
 * This module reads the recent history of a cluster from the managers. The history is a list of
 * moments, each of which is a sample of the cluster's state. The samples show trends, which a
 * single status query cannot show.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { historyMethod } from "../../../protocol/mod.ts";
import type { Severity } from "../../../consensus/diagnosis/definition.ts";
import type { GroupLag, ServerFlags } from "../evidence.ts";
import { trendOf } from "../findings/lagging.ts";
import type { CallManagers } from "../collect_evidence.ts";

/**
 * A sample of one server. It holds the state (`alive`, `slow`, or the reason why the server accepts
 * no writes), the number of partitions that it leads as the cluster's status counts them, the number
 * of its replicas that are corrupt or under repair, and whether it leads the managers.
 */
export type ServerMoment = readonly [
  state: string,
  leads: number,
  repairs: number,
  leadsManagers?: true,
];

/**
 * A sample of one topic. It counts all partitions, the partitions that one more failure would stop,
 * and the stopped partitions.
 */
export type TopicMoment = readonly [partitions: number, weak: number, stopped: number];

/**
 * One sample of the cluster, stored as JSON. `rate`, `behind`, `jobs`, `moreJobs` and `outageMs` are
 * measurements that apply only to their own sample. Every other field is omitted if it has not
 * changed since the previous sample, so a minute without changes takes about forty bytes.
 */
export interface Moment {
  /** The most severe finding. Its text is shown only to the users who may inspect its topics. */
  readonly said?: readonly [level: Severity, text: string, topics?: readonly string[]];
  readonly servers?: Readonly<Record<string, ServerMoment>>;
  /** The topics that have stopped partitions, or partitions that one more failure would stop. */
  readonly topics?: Readonly<Record<string, TopicMoment>>;
  /** The data directories of the servers, as last reported. */
  readonly directories?: Readonly<Record<string, string>>;
  /** The HTTP addresses of the managers, as last reported. */
  readonly pages?: Readonly<
    Record<string, string>
  >;
  /** The flags of the servers, as last reported. A sample has those of as many servers as fit. */
  readonly flags?: Readonly<Record<string, ServerFlags>>;
  /** The number of messages per second since the previous measurement. */
  readonly rate?: number;
  /** The lag in milliseconds of the groups that are furthest behind, by `GROUP TOPIC`. */
  readonly behind?: Readonly<Record<string, number>>;
  /** The activity of the busiest work groups since the previous measurement, by group. */
  readonly jobs?: Readonly<Record<string, readonly [completed: number, failedAttempts: number]>>;
  /** The number of work groups that `jobs` omits, for lack of room or of their totals. */
  readonly moreJobs?: number;
  /**
   * For how long the managers committed nothing before this time. Their state machine stores it as a
   * sample of its own.
   */
  readonly outageMs?: number;
}

/**
 * The interval at which a sample with all fields is stored, so that a reader can start in the
 * middle of the history.
 */
export const FULL_SAMPLE_INTERVAL_MS = 1_800_000;
const HISTORY_TIMEOUT_MS = 700;
const MINUTE_MS = 60_000;

export interface RecentHistory {
  readonly directories: ReadonlyMap<string, string>;
  readonly pages: ReadonlyMap<string, string>;
  readonly flags: ReadonlyMap<string, ServerFlags>;
  /** The latest measurement of consumer lag. */
  readonly behind: { readonly timeMs: number; readonly groups: Moment["behind"] } | null;
}

/** Reads the recent history. The result is empty if the cluster has not stored any yet. */
export async function readRecentHistory(
  callManagers: CallManagers,
  nowMs: number,
): Promise<RecentHistory> {
  const afterMs = Math.max(0, nowMs - FULL_SAMPLE_INTERVAL_MS - 2 * MINUTE_MS);
  const { moments } = await callManagers(historyMethod, { afterMs }, HISTORY_TIMEOUT_MS).catch(
    ignoreBecause("the history only adds trends", { moments: [] }),
  );
  const seen = moments.map(({ timeMs, seen }) => ({ timeMs, ...JSON.parse(seen) as Moment }));
  const lastWithLag = seen.findLast(({ behind }) => behind !== undefined);
  // The samples are merged, because those of a new leader lack the servers that it cannot reach.
  const merged = <Value>(partOf: (moment: Moment) => Readonly<Record<string, Value>> | undefined) =>
    new Map(seen.flatMap((moment) => Object.entries(partOf(moment) ?? {})));
  return {
    directories: merged(({ directories }) => directories),
    pages: merged(({ pages }) => pages),
    flags: merged(({ flags }) => flags),
    behind: lastWithLag === undefined
      ? null
      : { timeMs: lastWithLag.timeMs, groups: lastWithLag.behind },
  };
}

/** Adds to each lag its trend since the latest measurement in the history. */
export function withTrends(
  lags: readonly Omit<GroupLag, "trend">[],
  { behind }: Pick<RecentHistory, "behind">,
  nowMs: number,
): GroupLag[] {
  return lags.map((lag) => {
    const beforeMs = behind?.groups?.[`${lag.group} ${lag.topic}`] ?? 0;
    const elapsedMs = behind === null ? 0 : nowMs - behind.timeMs;
    return { ...lag, trend: trendOf(beforeMs, lag.waitedMs, elapsedMs) };
  });
}
