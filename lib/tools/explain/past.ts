/** What the managers keep of a cluster's last minutes: evidence that one look does not have. */

import { historyMethod } from "../../queue/protocol/mod.ts";
import type { GroupLag, Level } from "./evidence.ts";
import { trendOf } from "./lagging.ts";
import type { AskManagers } from "./reading.ts";

/**
 * Its state (`alive`, `slow`, or why it takes no writes), the users' partitions that it leads (a manager
 * leads its group), and its replicas that have rotted or are being repaired.
 */
export type ServerMoment = readonly [state: string, leads: number, repairs: number];

/** All partitions, those that the next failure stops, and those that have stopped. */
export type TopicMoment = readonly [partitions: number, weak: number, stopped: number];

/**
 * What is kept of one moment, as JSON. Of the first five parts those are left out that are as they were:
 * so a quiet minute takes some forty bytes.
 */
export interface Moment {
  /** The first finding. */
  readonly said?: readonly [Level, string];
  readonly servers?: Readonly<Record<string, ServerMoment>>;
  /** Those that are not wholly writable. */
  readonly topics?: Readonly<Record<string, TopicMoment>>;
  /** Where servers have their data and managers their pages, as they said last. */
  readonly directories?: Readonly<Record<string, string>>;
  readonly pages?: Readonly<Record<string, string>>;
  /** Messages a second since the figure before. */
  readonly rate?: number;
  /** For how long the groups that are furthest behind have been, by `GROUP TOPIC`, in milliseconds. */
  readonly behind?: Readonly<Record<string, number>>;
}

/** All parts are kept anew after this time, for those who read from the middle on. */
export const WHOLE_MS = 1_800_000;
const PAST_MS = 700;
const MINUTE_MS = 60_000;

export interface Past {
  readonly directories: ReadonlyMap<string, string>;
  readonly pages: ReadonlyMap<string, string>;
  /** The last figures of groups. */
  readonly behind: { readonly timeMs: number; readonly groups: Moment["behind"] } | null;
}

/** Empty for a cluster that keeps nothing yet. */
export async function readPast(ask: AskManagers, nowMs: number): Promise<Past> {
  const afterMs = Math.max(0, nowMs - WHOLE_MS - 2 * MINUTE_MS);
  const { moments } = await ask(historyMethod, { afterMs }, PAST_MS).catch(() => ({ moments: [] }));
  const seen = moments.map(({ timeMs, seen }) => ({ timeMs, ...JSON.parse(seen) as Moment }));
  const counted = seen.findLast(({ behind }) => behind !== undefined);
  const lastOf = (part: "directories" | "pages") =>
    new Map(Object.entries(seen.findLast((moment) => moment[part])?.[part] ?? {}));
  return {
    directories: lastOf("directories"),
    pages: lastOf("pages"),
    behind: counted === undefined ? null : { timeMs: counted.timeMs, groups: counted.behind },
  };
}

/** With what has become of each lag since then. */
export function withTrends(
  lags: readonly Omit<GroupLag, "trend">[],
  { behind }: Pick<Past, "behind">,
  nowMs: number,
): GroupLag[] {
  return lags.map((lag) => {
    const beforeMs = behind?.groups?.[`${lag.group} ${lag.topic}`] ?? 0;
    const passedMs = behind === null ? 0 : nowMs - behind.timeMs;
    return { ...lag, trend: trendOf(beforeMs, lag.waitedMs, passedMs) };
  });
}
