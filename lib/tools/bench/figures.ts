/** What all measurements of `trilog bench` have in common: keeping work under way, and printing. */

import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/system_clock.ts";
import { printResult, type ResultOutput } from "../cli/terminal.ts";
import { groupedNumber } from "../cli/units.ts";

/** How many operations, and how many at a time. */
export interface Work {
  readonly messages: number;
  readonly inFlight: number;
}

/** Latencies of a measurement. */
export class Samples {
  private readonly values: Float64Array;
  count = 0;
  /** The values in order, until more are added. */
  private sorted: Float64Array | null = null;

  /** Room for this many values; more are not kept. */
  constructor(capacity: number) {
    this.values = new Float64Array(capacity);
  }

  add(value: number): void {
    if (this.count < this.values.length) this.values[this.count++] = value;
    this.sorted = null;
  }

  /** The value that a share of all lies at or below: 0.5 is the median. 0 without values. */
  quantile(share: number): number {
    if (this.count === 0) return 0;
    this.sorted ??= this.values.slice(0, this.count).sort();
    return this.sorted[Math.min(this.count - 1, Math.floor(this.count * share))];
  }
}

/**
 * Runs `operation` for each number from 0, `inFlight` at a time, and times every one; `worker` is
 * below `inFlight` and does one operation at a time. After a failure, or when `signal` aborts, no
 * operation begins; it rejects when those under way have ended.
 */
export async function measured(
  { messages, inFlight }: Work,
  signal: AbortSignal,
  operation: (number: number, worker: number) => Promise<void>,
): Promise<Record<string, number>> {
  const samples = new Samples(messages);
  let next = 0;
  let failure: unknown = null;
  const work = async (worker: number) => {
    while (next < messages && failure === null && !signal.aborted) {
      const number = next++;
      const startMs = systemClock.monotonicMs();
      try {
        await operation(number, worker);
      } catch (thrown) {
        failure ??= thrown;
      }
      samples.add(systemClock.monotonicMs() - startMs);
    }
  };
  const startMs = systemClock.monotonicMs();
  await Promise.all(Array.from({ length: inFlight }, (_, worker) => work(worker)));
  if (failure !== null) throw failure;
  if (signal.aborted) throw new TrilogError("cancelled", "Cannot go on measuring: interrupted");
  const tookMs = systemClock.monotonicMs() - startMs;
  return { perSecond: Math.round(messages / tookMs * 1_000), ...latencies(samples) };
}

export function rates(messages: number, size: number, tookMs: number): Record<string, number> {
  const messagesPerSecond = Math.round(messages / tookMs * 1_000);
  const megabytesPerSecond = rounded(messagesPerSecond * size / 1e6);
  return { messagesPerSecond, megabytesPerSecond, seconds: rounded(tookMs / 1_000) };
}

export function latencies(samples: Samples): Record<string, number> {
  return {
    p50Ms: rounded(samples.quantile(0.5)),
    p99Ms: rounded(samples.quantile(0.99)),
    maxMs: rounded(samples.quantile(1)),
  };
}

export function rounded(value: number): number {
  return Math.round(value * 1_000) / 1_000;
}

/** One JSON object, or a line a figure. Resolves with the exit status. */
export async function printFigures(
  output: ResultOutput,
  figures: Readonly<Record<string, string | number>>,
): Promise<number> {
  const lines = Object.entries(figures).map(([name, value]) =>
    `${name.padEnd(20)} ${shown(value)}`
  );
  await printResult(output, figures, lines);
  return 0;
}

function shown(value: string | number): string {
  return Number.isInteger(value) ? groupedNumber(Number(value)) : String(value);
}
