/**
 * This module holds the code that all benchmarks of `trilog bench` share. It runs operations
 * concurrently, and computes and prints statistics about them.
 */

import { TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { printResult, type ResultOutput } from "../../terminal/terminal.ts";
import { groupedNumber } from "../../base/text/units.ts";

/** The total number of operations, and the number that run concurrently. */
export interface Workload {
  readonly messages: number;
  readonly inFlight: number;
}

/** The latency samples of a benchmark. */
export class Samples {
  private readonly values: Float64Array;
  count = 0;
  /** The sorted values, cached until another value is added. */
  private sorted: Float64Array | null = null;

  /** Values beyond `capacity` are dropped. */
  constructor(capacity: number) {
    this.values = new Float64Array(capacity);
  }

  add(value: number): void {
    if (this.count < this.values.length) this.values[this.count++] = value;
    this.sorted = null;
  }

  /** Returns a quantile, such as the median for 0.5. Returns 0 if there are no values. */
  quantile(fraction: number): number {
    if (this.count === 0) return 0;
    this.sorted ??= this.values.slice(0, this.count).sort();
    return this.sorted[Math.min(this.count - 1, Math.floor(this.count * fraction))];
  }
}

/**
 * Runs and times `operation` for each number below `messages`, with `inFlight` concurrent workers.
 * `worker` is the index of the worker that runs the operation. After a failure, or when `signal`
 * aborts, it starts no more operations and rejects once those in flight have finished.
 */
export async function measure(
  { messages, inFlight }: Workload,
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
  if (signal.aborted) {
    throw new TrilogError("cancelled", "Cannot finish the benchmark: interrupted");
  }
  const elapsedMs = systemClock.monotonicMs() - startMs;
  return { perSecond: Math.round(messages / elapsedMs * 1_000), ...latencies(samples) };
}

export function rates(messages: number, size: number, elapsedMs: number): Record<string, number> {
  const messagesPerSecond = Math.round(messages / elapsedMs * 1_000);
  const megabytesPerSecond = rounded(messagesPerSecond * size / 1e6);
  return { messagesPerSecond, megabytesPerSecond, seconds: rounded(elapsedMs / 1_000) };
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

/** Prints the results as one JSON object, or as one line per value. Returns the exit status. */
export async function printBenchResults(
  output: ResultOutput,
  results: Readonly<Record<string, string | number>>,
): Promise<number> {
  const lines = Object.entries(results).map(([name, value]) =>
    `${name.padEnd(20)} ${formatValue(value)}`
  );
  await printResult(output, results, lines);
  return 0;
}

function formatValue(value: string | number): string {
  return Number.isInteger(value) ? groupedNumber(Number(value)) : String(value);
}
