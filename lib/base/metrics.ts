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

/**
 * Merges the families of several processes by combining the samples of families with the same name.
 */
export function mergeFamilies(families: Iterable<MetricFamily>): MetricFamily[] {
  const merged = new Map<string, MetricFamily>();
  for (const family of families) {
    const existing = merged.get(family.name);
    const samples = existing === undefined
      ? family.samples
      : [...existing.samples, ...family.samples];
    merged.set(family.name, { ...family, samples });
  }
  return [...merged.values()];
}

/** Returns the family with samples that have equal labels added together. */
export function sumByLabels(family: MetricFamily): MetricFamily {
  const sums = new Map<string, Sample>();
  for (const sample of family.samples) {
    const key = [sample.suffix, ...sample.labels].join("\n");
    sums.set(key, { ...sample, value: sample.value + (sums.get(key)?.value ?? 0) });
  }
  return { ...family, samples: [...sums.values()] };
}

/** Returns the family with one more label on every sample. */
export function withLabel(family: MetricFamily, name: string, value: string): MetricFamily {
  const samples = family.samples.map((sample) => ({
    ...sample,
    labels: [name, value, ...sample.labels],
  }));
  return { ...family, samples };
}

/** Formats the families in the Prometheus text format, version 0.0.4. */
export function prometheusText(families: readonly MetricFamily[]): string {
  return families.map(({ name, type, help, samples }) => {
    const lines = [`# HELP ${name} ${escapeHelp(help)}`, `# TYPE ${name} ${type}`];
    for (const { suffix, labels, value } of samples) {
      lines.push(`${name}${suffix}${labelText(labels)} ${value}`);
    }
    return `${lines.join("\n")}\n`;
  }).join("");
}

function labelText(labels: readonly string[]): string {
  if (labels.length === 0) return "";
  const parts: string[] = [];
  for (let at = 0; at < labels.length; at += 2) {
    parts.push(`${labels[at]}="${escapeLabel(labels[at + 1])}"`);
  }
  return `{${parts.join(",")}}`;
}

function escapeHelp(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
}

function escapeLabel(text: string): string {
  return escapeHelp(text).replaceAll('"', '\\"');
}

/** Returns the value of a label, or an empty string if there is no such label. */
export function labelOf(labels: readonly string[], name: string): string {
  const at = labels.indexOf(name);
  return at < 0 ? "" : labels[at + 1];
}
