/**
 * This module shrinks a failing plan. It omits workloads, events and options, and keeps each smaller
 * plan that still breaks the same promise.
 */

import { goodLinks } from "../network/links.ts";
import { ACTIONS } from "./catalog.ts";
import type { Plan, PlannedEvent } from "./plan.ts";

/** The part of a run's result that shrinking compares. */
interface Verdict {
  readonly outcome: string;
  readonly detail: string;
}

export interface ShrunkPlan<Result> {
  readonly plan: Plan;
  readonly result: Result;
  readonly runs: number;
}

/** Returns the promise that a failed run has broken, or the first line of its exception. */
export function promiseOf({ outcome, detail }: Verdict): string {
  const [line] = detail.split("\n");
  return (outcome === "crash" ? line : line.split(": ")[0]).replaceAll(/\d+/g, "N");
}

/** `failure` is the result of `original`. It makes at most `maxRuns` further runs. */
export async function shrinkPlan<Result extends Verdict>(
  original: Plan,
  failure: Result,
  run: (plan: Plan) => Promise<Result>,
  maxRuns = 120,
): Promise<ShrunkPlan<Result>> {
  let [plan, result, runs] = [original, failure, 0];
  const accepts = async (smaller: Plan) => {
    if (runs >= maxRuns || JSON.stringify(smaller) === JSON.stringify(plan)) return false;
    runs += 1;
    const next = await run(smaller);
    if (next.outcome !== failure.outcome || promiseOf(next) !== promiseOf(failure)) return false;
    [plan, result] = [smaller, next];
    return true;
  };
  const keeping = (keeps: (event: PlannedEvent, at: number) => boolean) => (
    { ...plan, events: plan.events.filter(keeps) }
  );
  for (const { name } of original.workloads) await accepts(withoutWorkload(plan, name));
  for (const kind of new Set(plan.events.map((event) => event.kind))) {
    await accepts(keeping((event) => event.kind !== kind));
  }
  for (let size = plan.events.length >> 1; size >= 1; size >>= 1) {
    // Later events go first, because omitting them leaves the timing of the earlier ones unchanged.
    for (let end = plan.events.length; end > 0; end -= size) {
      await accepts(keeping((_, at) => at < end - size || at >= end));
    }
  }
  for (const simplify of SIMPLIFICATIONS) await accepts(simplify(plan));
  // A workload may use a topic that its settings do not name, and would stall without it.
  if (failure.outcome !== "no_progress") await accepts(withoutUnnamedTopics(plan));
  return { plan, result, runs };
}

function withoutUnnamedTopics(plan: Plan): Plan {
  const used = JSON.stringify([plan.workloads, plan.events]);
  return { ...plan, topics: plan.topics.filter(({ name }) => used.includes(`"${name}"`)) };
}

function withoutWorkload(plan: Plan, name: string): Plan {
  return {
    ...plan,
    workloads: plan.workloads.filter((workload) => workload.name !== name),
    events: plan.events.filter(({ kind }) => ACTIONS.get(kind)!.workload?.name !== name),
  };
}

const SIMPLIFICATIONS: readonly ((plan: Plan) => Plan)[] = [
  (plan) => {
    const endsMs = plan.events.map(({ atMs, forMs }) => atMs + Math.min(9_000, Number(forMs ?? 0)));
    return { ...plan, loadMs: Math.min(plan.loadMs, Math.max(0, ...endsMs) + 500) };
  },
  (plan) => ({
    ...plan,
    users: [],
    workloads: plan.workloads.map((one) => ({ ...one, user: "" })),
  }),
  (plan) => ({ ...plan, cluster: { ...plan.cluster, limits: {} } }),
  (plan) => ({ ...plan, cluster: { ...plan.cluster, memory: undefined } }),
  (plan) => ({ ...plan, cluster: { ...plan.cluster, links: goodLinks } }),
];
