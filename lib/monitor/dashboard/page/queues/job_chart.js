// This module draws a queue's completed jobs and failed attempts over time. The last five minutes
// come from the page's own samples, and longer ranges from the history that the managers record.

import { html, useState } from "../preact.js";
import { counted, formatCompact, formatInteger } from "../shared/formatters.js";
import { localParts, time, zoneAt } from "../shared/times.js";
import { useHistory } from "../history/past.js";
import { SAMPLE_WINDOW_MS } from "./queues.js";
import { useWidth } from "../history/timeline.js";

const RANGES = {
  live: { title: "5 min", lengthMs: SAMPLE_WINDOW_MS, stepMs: 5_000, step: "5 seconds" },
  hour: { title: "1 hour", lengthMs: 3_600_000, stepMs: 60_000, step: "minute" },
  day: { title: "24 hours", lengthMs: 86_400_000, stepMs: 1_200_000, step: "20 minutes" },
};
const HEIGHT = 84;
const TOP = 8;
const LEFT = 40;

/**
 * Sums intervals into the bars of a range. An interval has `fromMs`, `untilMs`, `completed` and
 * `failed`, and is spread over the bars that it overlaps, in whole jobs. A bar `isKnown` only if
 * the intervals cover all of its time until now.
 */
export function barsOf(intervals, { lengthMs, stepMs }, nowMs) {
  const startMs = Math.ceil(nowMs / stepMs) * stepMs - lengthMs;
  const bars = Array.from({ length: lengthMs / stepMs }, (_, at) => (
    { atMs: startMs + at * stepMs, completed: 0, failed: 0, coveredMs: 0 }
  ));
  for (const { fromMs, untilMs, completed, failed } of intervals) {
    const indexOf = (atMs) => Math.max(0, (atMs - startMs) / stepMs);
    for (const bar of bars.slice(Math.floor(indexOf(fromMs)), Math.ceil(indexOf(untilMs)))) {
      const [beginMs, endMs] = [Math.max(fromMs, bar.atMs), Math.min(untilMs, bar.atMs + stepMs)];
      if (endMs <= beginMs) continue;
      const countUntil = (count, atMs) => Math.round(count * (atMs - fromMs) / (untilMs - fromMs));
      bar.completed += countUntil(completed, endMs) - countUntil(completed, beginMs);
      bar.failed += countUntil(failed, endMs) - countUntil(failed, beginMs);
      bar.coveredMs += endMs - beginMs;
    }
  }
  return bars.map(({ coveredMs, ...bar }) => (
    { ...bar, isKnown: coveredMs >= Math.min(stepMs, nowMs - bar.atMs) }
  ));
}

/**
 * Returns the intervals between samples of totals. If a group is deleted and created again, its
 * totals restart at 0, so a decrease counts as no activity.
 */
export function sampledIntervals(samples) {
  return samples.slice(1).map((sample, at) => ({
    fromMs: samples[at].atMs,
    untilMs: sample.atMs,
    completed: Math.max(0, sample.completed - samples[at].completed),
    failed: Math.max(0, sample.failed - samples[at].failed),
  }));
}

/**
 * Returns a group's intervals from the managers' history records (`moments`), followed by those
 * from the page's samples since the last record. A group that a record omits had no activity,
 * unless the record has `moreJobs`. That field means that some groups did not fit into the
 * record or were not measured, so the activity of an omitted group is unknown.
 */
export function recordedIntervals(moments, { group, samples, activity }) {
  const measured = moments.filter(({ behind }) => behind !== undefined);
  const recorded = measured.slice(1).flatMap(({ timeMs, rate, jobs = {}, moreJobs }, at) => {
    const isListed = Object.hasOwn(jobs, group);
    if (rate === undefined || (moreJobs && !isListed)) return [];
    const [completed, failed] = isListed ? jobs[group] : [0, 0];
    const fromMs = measured[at].timeMs;
    // A new queue's jobs must not be spread over the time before its creation.
    const isNew = activity.createdMs > fromMs && activity.createdMs < timeMs;
    const interval = { fromMs, untilMs: timeMs, completed, failed };
    if (!isNew) return [interval];
    const before = { fromMs, untilMs: activity.createdMs, completed: 0, failed: 0 };
    return [before, { ...interval, fromMs: activity.createdMs }];
  });
  const lastMs = recorded.at(-1)?.untilMs ?? 0;
  // The record may have counted the jobs of an interval that began before it.
  const recent = sampledIntervals(samples).filter(({ fromMs, untilMs, completed, failed }) =>
    fromMs >= lastMs || (untilMs > lastMs && completed + failed === 0)
  );
  return [...recorded, ...recent.map((one) => ({ ...one, fromMs: Math.max(one.fromMs, lastMs) }))];
}

/**
 * Returns the sum of one field of the bars. It `isExact` if all bars are known, or if it is the
 * queue's total, as for a queue that is younger than the bars. Otherwise it is a lower bound.
 */
export function totalOf(bars, field, { samples, activity }) {
  const total = samples.at(-1)[field];
  if (activity.createdMs >= bars[0].atMs) return { count: total, isExact: true };
  const sampled = total - samples.find(({ atMs }) => atMs >= bars[0].atMs)?.[field] || 0;
  const count = Math.max(sampled, bars.reduce((sum, bar) => sum + bar[field], 0));
  return { count, isExact: count >= total || bars.every(({ isKnown }) => isKnown) };
}

/** A lower bound of 0 says nothing, and must not look like an idle queue. */
export function totalText({ count, isExact }, noun) {
  if (isExact) return counted(count, noun);
  return count > 0 ? `at least ${counted(count, noun)}` : `an unknown number of ${noun}s`;
}

/**
 * Returns a lower bound of the jobs that a queue has completed recently. The records of the last day
 * omit the newest minute and all but the busiest queues, whose stored results may show more.
 */
export function recentCompletions(moments, queue) {
  const { counts: { completed, cancelled, expired, lost }, activity: { results = 0 } } = queue;
  const recorded = recordedIntervals(moments, queue)
    .filter(({ untilMs }) => untilMs > queue.atMs - RANGES.day.lengthMs)
    .reduce((sum, interval) => sum + interval.completed, 0);
  return Math.min(completed, Math.max(recorded, results - cancelled - expired - lost));
}

export function JobChart({ queue }) {
  const [name, setName] = useState(localStorage.getItem("chart") ?? "hour");
  const range = RANGES[name] ?? RANGES.hour;
  const { moments } = useHistory();
  const intervals = range === RANGES.live
    ? sampledIntervals(queue.samples)
    : recordedIntervals(moments, queue);
  const bars = barsOf(intervals, range, queue.atMs);
  const completed = totalText(totalOf(bars, "completed", queue), "completed job");
  const failed = totalText(totalOf(bars, "failed", queue), "failed attempt");
  const choose = (key) => {
    localStorage.setItem("chart", key);
    setName(key);
  };
  const summary = `${completed} and ${failed}`;
  return html`
    <figure class="job-chart">
      <figcaption class="row small">
        <span><i class="dot completed"></i> ${completed}</span>
        <span><i class="dot failed"></i> ${failed}</span>
        <span class="soft">${`One bar per ${range.step}, in ${
          zoneAt(queue.atMs)
        }`}${bars.some(({ isKnown }) => !isKnown) && ". Shaded times have no full record"}</span>
        <span class="push segments" role="group" aria-label="Range of the chart">${Object.entries(
          RANGES,
        ).map(([key, one]) =>
          html`
            <button key=${key} type="button" aria-pressed=${one === range}
              onClick=${() => choose(key)}>${one.title}</button>
          `
        )}</span>
      </figcaption>
      <${Bars} bars=${bars} range=${range} label=${`${summary} in the last ${range.title}`} />
    </figure>
  `;
}

/** Returns a round, even number that is at least `value`. */
function scaleFor(value) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, value)));
  const factors = power < 10 ? [2, 4, 6, 8, 10] : [1.2, 1.6, 2, 3, 4, 6, 8, 10];
  return factors.map((factor) => Math.round(factor * power)).find((scale) => scale >= value);
}

function Bars({ bars, range, label }) {
  const [box, width] = useWidth();
  const scale = scaleFor(Math.max(...bars.map(({ completed, failed }) => completed + failed)));
  const step = (width - LEFT) / bars.length;
  const bottom = TOP + HEIGHT;
  // A single failure among thousands of jobs must still be visible.
  const heightOf = (count) => count > 0 ? Math.max(1.5, count / scale * HEIGHT) : 0;
  const clock = (atMs) => localParts(atMs).clock.slice(0, range === RANGES.live ? 8 : 5);
  const bar = ({ atMs, completed, failed, isKnown }, at) => {
    const place = { x: LEFT + at * step, width: Math.max(1, step - (step > 6 ? 2 : 1)) };
    const [upper, lower] = [heightOf(completed), heightOf(failed)];
    const [done, failures] = [completed, failed].map(formatInteger);
    return html`
      <g key=${atMs}>
        <title>${time(atMs)}: ${isKnown
          ? `${done} completed, ${failures} failed`
          : completed + failed > 0
          ? `at least ${done} completed, ${failures} failed`
          : "not recorded"}</title>
        <rect class=${isKnown ? "slot" : "slot unrecorded"} ...${place} y=${TOP} height=${HEIGHT} />
        <rect class="completed" ...${place} y=${bottom - lower - upper} height=${upper} />
        <rect class="failed" ...${place} y=${bottom - lower} height=${lower} />
      </g>
    `;
  };
  const marks = (width < 500 ? [0, 0.5] : [0, 0.25, 0.5, 0.75]).map((part) => part * bars.length);
  return html`
    <div ref=${box}>
      <svg width=${width} height=${bottom + 20} role="img" aria-label=${label}>
      ${[0, 0.5, 1].map((part) =>
        html`
          <line x1=${LEFT} x2=${width} y1=${bottom - part * HEIGHT} y2=${bottom - part * HEIGHT} />
          <text class="end" x=${LEFT - 6} y=${bottom - part * HEIGHT + 4}>${formatCompact(
            part * scale,
          )}</text>
        `
      )}
      ${bars.map(bar)}
      ${marks.map((at) =>
        html`<text x=${LEFT + at * step} y=${bottom + 16}>${clock(bars[at].atMs)}</text>`
      )}
      <text class="end" x=${width} y=${bottom + 16}>now</text>
      </svg>
    </div>
  `;
}
