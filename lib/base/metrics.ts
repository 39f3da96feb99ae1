/**
 * This module provides the counters, gauges and histograms of a process. A counter on a hot path is
 * a plain number that its owner increments. Names and labels are added only when the metrics are
 * read. `metric_catalog.ts` declares them.
 */

/** The upper bounds of the histogram buckets, in seconds, from 50 microseconds to 10 seconds. */
export const LATENCY_BOUNDS_SECONDS: readonly number[] = [
  [0.00005, 0.0001],
  [0.00025, 0.0005, 0.001],
  [0.0025, 0.005, 0.01],
  [0.025, 0.05, 0.1],
  [0.25, 0.5, 1],
  [2.5, 5, 10],
].flat();

/** A histogram of durations. */
export class Histogram {
  /**
   * The count for each bucket. An extra bucket at the end counts durations above the highest bound.
   */
  readonly counts: number[] = new Array(LATENCY_BOUNDS_SECONDS.length + 1).fill(0);
  sumSeconds = 0;

  observeMs(durationMs: number): void {
    const seconds = durationMs / 1000;
    let bucket = 0;
    while (bucket < LATENCY_BOUNDS_SECONDS.length && seconds > LATENCY_BOUNDS_SECONDS[bucket]) {
      bucket += 1;
    }
    this.counts[bucket] += 1;
    this.sumSeconds += seconds;
  }
}

export type MetricType = "counter" | "gauge" | "histogram";

export interface Sample {
  /**
   * The suffix of the family's name. It is `_bucket`, `_sum` or `_count` for a histogram, and
   * otherwise empty.
   */
  readonly suffix: string;
  /** Alternating label names and values. */
  readonly labels: readonly string[];
  readonly value: number;
}

/** All samples under one name. */
export interface MetricFamily {
  readonly name: string;
  readonly type: MetricType;
  readonly help: string;
  readonly samples: readonly Sample[];
}

/** Returns the samples of a histogram, which are the cumulative buckets, the sum and the count. */
export function histogramSamples(histogram: Histogram, labels: readonly string[] = []): Sample[] {
  const samples: Sample[] = [];
  let count = 0;
  histogram.counts.forEach((inBucket, at) => {
    count += inBucket;
    const bound = LATENCY_BOUNDS_SECONDS[at];
    const edge = bound === undefined ? "+Inf" : String(bound);
    samples.push({ suffix: "_bucket", labels: [...labels, "le", edge], value: count });
  });
  samples.push({ suffix: "_sum", labels, value: histogram.sumSeconds });
  samples.push({ suffix: "_count", labels, value: count });
  return samples;
}

/** Merges families with the same name, and adds together their samples that have equal labels. */
export function sumFamilies(families: Iterable<MetricFamily>): MetricFamily[] {
  const merged = new Map<string, MetricFamily>();
  for (const family of families) {
    const existing = merged.get(family.name);
    const samples = existing === undefined
      ? family.samples
      : sumByLabels([...existing.samples, ...family.samples]);
    merged.set(family.name, { ...family, samples });
  }
  return [...merged.values()];
}

function sumByLabels(samples: readonly Sample[]): Sample[] {
  const sums = new Map<string, Sample>();
  for (const sample of samples) {
    const key = [sample.suffix, ...sample.labels].join("\n");
    sums.set(key, { ...sample, value: sample.value + (sums.get(key)?.value ?? 0) });
  }
  return [...sums.values()];
}

/** One process's part of a family. */
export interface LabelledFamily {
  /** The alternating names and values of the labels that precede those of every sample. */
  readonly labels: readonly string[];
  readonly family: MetricFamily;
}

/** Formats the parts of one family in the Prometheus text format, version 0.0.4. */
export function prometheusText(parts: readonly LabelledFamily[]): string {
  const { name, type, help } = parts[0].family;
  const lines = [`# HELP ${name} ${escapeHelp(help)}\n# TYPE ${name} ${type}\n`];
  for (const { labels: commonLabels, family: { samples } } of parts) {
    const common = appendLabels("", commonLabels);
    for (const { suffix, labels, value } of samples) {
      const text = appendLabels(common, labels);
      lines.push(`${name}${suffix}${text === "" ? "" : `{${text}}`} ${value}\n`);
    }
  }
  return lines.join("");
}

function appendLabels(start: string, labels: readonly string[]): string {
  let text = start;
  for (let at = 0; at < labels.length; at += 2) {
    text += `${text === "" ? "" : ","}${labels[at]}="${escapeLabel(labels[at + 1])}"`;
  }
  return text;
}

function escapeHelp(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
}

function escapeLabel(text: string): string {
  return /["\\\n]/.test(text) ? escapeHelp(text).replaceAll('"', '\\"') : text;
}

/** Returns the value of a label, or an empty string if there is no such label. */
export function labelOf(labels: readonly string[], name: string): string {
  const at = labels.indexOf(name);
  return at < 0 ? "" : labels[at + 1];
}
