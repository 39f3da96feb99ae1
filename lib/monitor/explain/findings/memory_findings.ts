/** PURE. This module reports the servers that are running out of memory. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { roundedSize } from "../../../base/text/units.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import type { Evidence, Finding, MemoryUsage } from "../evidence.ts";

const MORE_MEMORY = "Raise the server's memory limit or its --memory";

/** What a share of `trilog_memory_fill_ratio` holds, what is refused, and what else helps. */
const SHARES: Readonly<Record<string, readonly [what: string, refused: string, advice: string]>> = {
  job_ids: [" for job ids", "jobs with new ids", "keep job ids for a shorter time"],
  store: [" for the key-value store", "writes and new locks", "delete keys"],
};
const WHOLE_PROCESS = ["", "new messages and keys", "give it fewer queues and connections"];

/** A separate manager reports no memory. */
export function memoryUsageIn(families: readonly MetricFamily[]): MemoryUsage | undefined {
  const samplesOf = (metric: string) => families.find(({ name }) => name === metric)?.samples ?? [];
  const [budget] = samplesOf("trilog_memory_budget_bytes");
  return budget && {
    budgetBytes: budget.value,
    shares: samplesOf("trilog_memory_fill_ratio")
      .map(({ labels, value }) => ({ name: labelOf(labels, "share"), fillRatio: value })),
  };
}

export function explainMemory({ contacts }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, { memory, ageMs }]) =>
    (memory?.shares ?? [])
      .filter(({ fillRatio }) => fillRatio >= FINDINGS.memory_nearly_full.threshold)
      .map(({ name, fillRatio }) => {
        const [what, refused, advice] = SHARES[name] ?? WHOLE_PROCESS;
        const isFull = fillRatio >= FINDINGS.memory_full.threshold;
        const state = isFull
          ? `is full, so ${refused} are refused`
          : `is ${Math.floor(100 * fillRatio)} % full, and ${refused} are refused when it is full`;
        return {
          ...codeAndLevel(isFull ? "memory_full" : "memory_nearly_full"),
          subject: id,
          text: `The memory of ${id}${what} ${state}`,
          fact: `${id} reported this, and a budget of ${roundedSize(memory!.budgetBytes)}`,
          ageMs,
          advice: `${MORE_MEMORY}, or ${advice}`,
          command: null,
        };
      })
  );
}
