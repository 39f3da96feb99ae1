/** One run over time as SVG: a lane for each server, and charts of what the clients got done. */

import type { Operation } from "../check/history.ts";
import { groupedNumber, roundedDuration } from "../cli/units.ts";
import { escaped } from "../failure/view.ts";
import type { RunReport } from "./report.ts";

const WIDTH = 1_000;
const LEFT = 64;
const PLOT = WIDTH - LEFT - 8;
const LANE = 30;
const CHART = 90;
const GAP = 26;
/** Widths of a label's character and of what is too narrow for any label. */
const LETTER = 7;
const MOST_BUCKETS = 120;
const LEAST_BUCKET_MS = 250;

/** A lane for each server, then what the clients got done, over the same time. */
export function drawing(run: RunReport): string {
  const { servers, durationMs } = run;
  const lanesEnd = servers.length * LANE;
  const answersTop = lanesEnd + GAP;
  const slowestTop = answersTop + CHART + GAP;
  const height = slowestTop + CHART + 20;
  const x = (timeMs: number) =>
    LEFT + Math.min(Math.max(timeMs / Math.max(1, durationMs), 0), 1) * PLOT;
  const buckets = bucketsOf(run.operations, durationMs);
  return `<svg viewBox="0 0 ${WIDTH} ${height}" role="img" aria-label="The run over time">
${servers.map((name, at) => lane(name, at, run, x)).join("\n")}
${answers(buckets, answersTop, x)}
${slowest(buckets, slowestTop, x)}
${timeAxis(durationMs, slowestTop + CHART, x)}
</svg>`;
}

type Scale = (timeMs: number) => number;

function lane(name: string, at: number, { faults, leaders }: RunReport, x: Scale): string {
  const top = at * LANE;
  const groups = [...new Set(leaders.map(({ group }) => group))];
  const led = leaders.filter(({ server }) => server === name).map((span) => {
    const y = top + 6 + groups.indexOf(span.group) * 7;
    return rect("leads", x(span.fromMs), y, x(span.untilMs), 5, `${name} leads ${span.group}`);
  });
  const met = faults.filter(({ servers }) => servers.includes(name)).map((span) => {
    const [from, until] = [x(span.fromMs), x(span.untilMs)];
    const fits = until - from > span.fault.length * LETTER;
    const label = fits ? `<text x="${round(from + 4)}" y="${top + 20}">${span.fault}</text>` : "";
    return rect(DOWN.has(span.fault) ? "down" : "cut", from, top + 3, until, LANE - 6, span.what) +
      label;
  });
  return `<text class="name" x="0" y="${top + 20}">${escaped(name)}</text>` +
    `<line class="grid" x1="${LEFT}" x2="${LEFT + PLOT}" y1="${top + LANE}" y2="${top + LANE}"/>` +
    [...met, ...led].join("");
}

const DOWN: ReadonlySet<string> = new Set(["kill", "power", "io-error"]);

/** What was answered in a part of the time. */
interface Bucket {
  readonly fromMs: number;
  readonly untilMs: number;
  readonly ok: number;
  readonly fail: number;
  readonly unknown: number;
  readonly slowestMs: number;
}

function bucketsOf(operations: readonly Operation[], durationMs: number): Bucket[] {
  const count = Math.min(Math.max(1, Math.floor(durationMs / LEAST_BUCKET_MS)), MOST_BUCKETS);
  const sizeMs = durationMs / count;
  const buckets = Array.from({ length: count }, (_, at) => ({
    fromMs: at * sizeMs,
    untilMs: (at + 1) * sizeMs,
    ok: 0,
    fail: 0,
    unknown: 0,
    slowestMs: 0,
  }));
  for (const { outcome, calledMs, returnedMs } of operations) {
    // One of unknown outcome has no end: it counts when it was asked.
    const bucket = buckets[Math.floor((returnedMs ?? calledMs ?? -1) / sizeMs)];
    if (bucket === undefined) continue;
    bucket[outcome] += 1;
    bucket.slowestMs = Math.max(bucket.slowestMs, returnedMs === null ? 0 : returnedMs - calledMs!);
  }
  return buckets;
}

function answers(buckets: readonly Bucket[], top: number, x: Scale): string {
  const perSecond = ({ fromMs, untilMs }: Bucket, count: number) =>
    count * 1_000 / (untilMs - fromMs);
  const totals = buckets.map((one) => perSecond(one, one.ok + one.fail + one.unknown));
  const most = Math.max(1, ...totals);
  const bars = buckets.flatMap((bucket) => {
    let base = top + CHART;
    return (["ok", "fail", "unknown"] as const).filter((kind) => bucket[kind] > 0).map((kind) => {
      const height = perSecond(bucket, bucket[kind]) / most * CHART;
      base -= height;
      const title = `${groupedNumber(perSecond(bucket, bucket[kind]))} a second: ${kind}`;
      const from = x(bucket.fromMs);
      return rect(kind === "fail" ? "refused" : kind, from, base, x(bucket.untilMs), height, title);
    });
  });
  return chart(`Answers a second, up to ${groupedNumber(most)}`, top, bars);
}

function slowest(buckets: readonly Bucket[], top: number, x: Scale): string {
  const most = Math.max(1, ...buckets.map(({ slowestMs }) => slowestMs));
  const bars = buckets.map(({ fromMs, untilMs, slowestMs }) => {
    const height = slowestMs / most * CHART;
    const title = roundedDuration(slowestMs);
    return rect("slowest", x(fromMs), top + CHART - height, x(untilMs), height, title);
  });
  const title = `Longest operation, its repeats included, up to ${roundedDuration(most)}`;
  return chart(title, top, bars);
}

function chart(title: string, top: number, bars: readonly string[]): string {
  const bottom = top + CHART;
  return `<text class="name" x="${LEFT}" y="${top - 6}">${title}</text>${bars.join("")}` +
    `<line class="grid" x1="${LEFT}" x2="${LEFT + PLOT}" y1="${bottom}" y2="${bottom}"/>`;
}

function timeAxis(durationMs: number, y: number, x: Scale): string {
  const stepMs = [1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 300_000, 1_800_000]
    .find((step) => durationMs / step <= 12) ?? 3_600_000;
  const marks = Array.from({ length: Math.floor(durationMs / stepMs) + 1 }, (_, at) => at * stepMs);
  return marks.map((timeMs) =>
    `<text class="time" x="${round(x(timeMs))}" y="${y + 15}">${timeMs / 1_000} s</text>`
  ).join("");
}

function rect(kind: string, from: number, y: number, until: number, height: number, title: string) {
  const width = Math.max(1, until - from);
  return `<rect class="${kind}" x="${round(from)}" y="${round(y)}" width="${round(width)}" ` +
    `height="${round(height)}"><title>${escaped(title)}</title></rect>`;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
