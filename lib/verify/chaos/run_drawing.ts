/**
 * This module draws the timeline of one run as SVG, with a row for each server and charts of the
 * clients' operations.
 */

import type { Operation } from "../check/history.ts";
import { groupedNumber, roundedDuration } from "../../base/text/units.ts";
import { escaped } from "../failure/view.ts";
import type { RunReport } from "./report.ts";

const WIDTH = 1_000;
const LEFT = 64;
const PLOT = WIDTH - LEFT - 8;
const ROW_HEIGHT = 30;
const CHART = 90;
const GAP = 26;
/** The width of one character of a label, which determines whether the label fits into its bar. */
const CHARACTER_WIDTH = 7;
const MAX_BUCKETS = 120;
const MIN_BUCKET_MS = 250;

/**
 * Draws a row for each server, and below the rows the charts of the clients' operations, on the
 * same time axis.
 */
export function drawRun(run: RunReport): string {
  const { servers, durationMs } = run;
  const rowsEnd = servers.length * ROW_HEIGHT;
  const throughputTop = rowsEnd + GAP;
  const latencyTop = throughputTop + CHART + GAP;
  const height = latencyTop + CHART + 20;
  const x = (timeMs: number) =>
    LEFT + Math.min(Math.max(timeMs / Math.max(1, durationMs), 0), 1) * PLOT;
  const buckets = bucketsOf(run.operations, durationMs);
  return `<svg viewBox="0 0 ${WIDTH} ${height}" role="img" aria-label="The run over time">
${servers.map((name, at) => serverRow(name, at, run, x)).join("\n")}
${throughputChart(buckets, throughputTop, x)}
${latencyChart(buckets, latencyTop, x)}
${timeAxis(durationMs, latencyTop + CHART, x)}
</svg>`;
}

type Scale = (timeMs: number) => number;

function serverRow(name: string, at: number, { faults, leaders }: RunReport, x: Scale): string {
  const top = at * ROW_HEIGHT;
  const groups = [...new Set(leaders.map(({ group }) => group))];
  const leaderBars = leaders.filter(({ server }) => server === name).map((span) => {
    const y = top + 6 + groups.indexOf(span.group) * 7;
    return rect("leads", x(span.fromMs), y, x(span.untilMs), 5, `${name} leads ${span.group}`);
  });
  const faultBars = faults.filter(({ servers }) => servers.includes(name)).map((span) => {
    const [from, until] = [x(span.fromMs), x(span.untilMs)];
    const fits = until - from > span.fault.length * CHARACTER_WIDTH;
    const label = fits ? `<text x="${round(from + 4)}" y="${top + 20}">${span.fault}</text>` : "";
    return rect(
      DOWN.has(span.fault) ? "down" : "cut",
      from,
      top + 3,
      until,
      ROW_HEIGHT - 6,
      span.description,
    ) +
      label;
  });
  return `<text class="name" x="0" y="${top + 20}">${escaped(name)}</text>` +
    `<line class="grid" x1="${LEFT}" x2="${LEFT + PLOT}" y1="${top + ROW_HEIGHT}" y2="${
      top + ROW_HEIGHT
    }"/>` +
    [...faultBars, ...leaderBars].join("");
}

const DOWN: ReadonlySet<string> = new Set([
  "kill",
  "power",
  "io-error",
  "kill-two",
  "replicas",
  "disk-low",
]);

/** The operations that completed in one interval of the run. */
interface Bucket {
  readonly fromMs: number;
  readonly untilMs: number;
  readonly ok: number;
  readonly fail: number;
  readonly unknown: number;
  readonly slowestMs: number;
}

function bucketsOf(operations: readonly Operation[], durationMs: number): Bucket[] {
  const count = Math.min(Math.max(1, Math.floor(durationMs / MIN_BUCKET_MS)), MAX_BUCKETS);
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
    // An operation with an unknown outcome has no end, so it is counted at its invocation.
    const bucket = buckets[Math.floor((returnedMs ?? calledMs ?? -1) / sizeMs)];
    if (bucket === undefined) continue;
    bucket[outcome] += 1;
    bucket.slowestMs = Math.max(bucket.slowestMs, returnedMs === null ? 0 : returnedMs - calledMs!);
  }
  return buckets;
}

function throughputChart(buckets: readonly Bucket[], top: number, x: Scale): string {
  const perSecond = ({ fromMs, untilMs }: Bucket, count: number) =>
    count * 1_000 / (untilMs - fromMs);
  const totals = buckets.map((one) => perSecond(one, one.ok + one.fail + one.unknown));
  const maximum = Math.max(1, ...totals);
  const bars = buckets.flatMap((bucket) => {
    let base = top + CHART;
    return (["ok", "fail", "unknown"] as const).filter((kind) => bucket[kind] > 0).map((kind) => {
      const height = perSecond(bucket, bucket[kind]) / maximum * CHART;
      base -= height;
      const title = `${groupedNumber(perSecond(bucket, bucket[kind]))} per second: ${kind}`;
      const from = x(bucket.fromMs);
      return rect(kind === "fail" ? "refused" : kind, from, base, x(bucket.untilMs), height, title);
    });
  });
  return chart(`Responses per second, up to ${groupedNumber(maximum)}`, top, bars);
}

function latencyChart(buckets: readonly Bucket[], top: number, x: Scale): string {
  const maximum = Math.max(1, ...buckets.map(({ slowestMs }) => slowestMs));
  const bars = buckets.map(({ fromMs, untilMs, slowestMs }) => {
    const height = slowestMs / maximum * CHART;
    const title = roundedDuration(slowestMs);
    return rect("slowest", x(fromMs), top + CHART - height, x(untilMs), height, title);
  });
  const title = `Slowest operation including retries, up to ${roundedDuration(maximum)}`;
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
