/** This module names what a plan uses, so that a search can select seeds and report its reach. */

import { DEFAULT_LIMITS } from "../../../base/server_limits.ts";
import { ACTIONS, workloadNamed, WORKLOADS } from "./catalog.ts";
import { drawPlan, settingOf, workloadsOf } from "./generator.ts";
import type { Selection } from "./selection.ts";
import { FRONT_ENDS, type Plan, type PlannedEvent, type Setting } from "./plan.ts";

/** The features that the setting of a plan has or lacks as a whole. */
const CLUSTER_FEATURES: Readonly<Record<string, (setting: Setting) => boolean>> = {
  users: ({ users }) => users.length > 0,
  limits: ({ cluster }) => Object.keys(cluster.limits ?? {}).length > 0,
  budgets: ({ cluster }) => cluster.memory !== undefined,
  upgrade: ({ cluster }) => cluster.isUpgraded,
  slow_syncs: ({ cluster }) => cluster.syncMs[1] >= 20,
  long_run: ({ loadMs }) => loadMs >= 30_000,
  one_workload: ({ workloads }) => workloads.length === 1,
  one_server: ({ cluster }) => cluster.brokers === 1,
  three_servers: ({ cluster }) => cluster.growth !== null && cluster.brokers > 1,
  separate_managers: ({ cluster }) => cluster.growth === null,
};

/** The number of events of one kind from which a plan has the feature `many.KIND`. */
const MANY_EVENTS = 4;

const isCall = ({ kind }: PlannedEvent) => ACTIONS.get(kind)!.action.role === "client";
const isCommand = ({ kind }: PlannedEvent) => ACTIONS.get(kind)!.action.role === "operator";

/** The features that its events have or lack as a whole. */
const EVENT_FEATURES: Readonly<Record<string, (plan: Plan) => boolean>> = {
  no_faults: ({ events }) => events.every(isCall),
  only_commands: ({ events }) => events.every((event) => isCall(event) || isCommand(event)),
  many_calls: ({ events }) => events.filter(isCall).length >= 30,
  few_commands: ({ events }) => events.filter(isCommand).length <= 3,
  // Holds are not counted, because each delays only one request.
  few_faults: ({ events }) =>
    events.map(({ kind }) => ACTIONS.get(kind)!.action)
      .filter(({ role, precedesEvent }) => role === "fault" && !precedesEvent).length <= 2,
  // The middle half of the events takes at least three seconds.
  steady: ({ events }) =>
    events.length > 0 &&
    events[3 * events.length >> 2].atMs - events[events.length >> 2].atMs >= 3_000,
};

/** The columns of the table of pairs. */
export const MAIN_FEATURES: readonly string[] = [
  ...WORKLOADS.filter(({ weight }) => weight !== 0).map(({ name }) => name),
  "users",
  "limits",
  "upgrade",
];

/** Returns the workloads of a plan, their traits, its front ends, its lowered limits and its kind of cluster. */
export function featuresOf(plan: Plan): string[] {
  const ofEvents = Object.keys(EVENT_FEATURES).filter((name) => EVENT_FEATURES[name](plan));
  return [...featuresOfSetting(plan), ...ofEvents];
}

function featuresOfSetting(plan: Setting): string[] {
  return [
    ...plan.workloads.flatMap(({ name, settings }) => [
      name,
      ...(workloadNamed(name)!.traits?.(settings) ?? []).map((trait) => `${name}.${trait}`),
    ]),
    ...plan.frontEnds.map((frontEnd) => `via.${frontEnd}`),
    ...Object.keys(plan.cluster.limits ?? {}).map((name) => `limits.${name}`),
    ...Object.keys(CLUSTER_FEATURES).filter((name) => CLUSTER_FEATURES[name](plan)),
  ];
}

/** Returns whether a plan can have a feature or an event of this name. Traits are not checked. */
export function isFeature(name: string): boolean {
  const [prefix, rest] = name.split(".");
  if (prefix === "via") return FRONT_ENDS.some((frontEnd) => frontEnd === rest);
  if (prefix === "many") return ACTIONS.has(rest);
  if (prefix === "limits" && rest !== undefined) return Object.hasOwn(DEFAULT_LIMITS, rest);
  return Object.hasOwn(EVENT_FEATURES, name) || ACTIONS.has(name) || isOfSetting(name);
}

function isOfSetting(name: string): boolean {
  const [prefix] = name.split(".");
  return prefix === "via" || Object.hasOwn(CLUSTER_FEATURES, name) ||
    workloadNamed(prefix) !== undefined;
}

/**
 * Returns the plan of a seed if it has every requirement, and otherwise null. A search may skip
 * thousands of seeds for each one that it runs, so most are ruled out before their events are drawn.
 */
export function planWith(
  seed: number,
  selection: Selection,
  requirements: readonly string[],
): Plan | null {
  const mayHave = (isPossible: (name: string) => boolean) =>
    requirements.every((either) => either.split("|").some(isPossible));
  const workloads = workloadsOf(seed, selection);
  const fitsWorkloads = (name: string) => {
    const needed = workloadNamed(name.split(".")[0]);
    return name === "one_workload" ? workloads.length === 1 : !needed || workloads.includes(needed);
  };
  if (!mayHave(fitsWorkloads)) return null;
  const features = featuresOfSetting(settingOf(seed, selection));
  if (!mayHave((name) => features.includes(name) || !isOfSetting(name))) return null;
  const plan = drawPlan(seed, selection);
  return hasFeatures(plan, requirements) ? plan : null;
}

/** Returns whether a plan has every requirement, which is a feature, a kind of event, or `a|b`. */
export function hasFeatures(plan: Plan, requirements: readonly string[]): boolean {
  const kinds = [...Map.groupBy(plan.events, ({ kind }) => kind)]
    .flatMap(([kind, { length }]) => length >= MANY_EVENTS ? [kind, `many.${kind}`] : [kind]);
  const present = new Set([...featuresOf(plan), ...kinds]);
  return requirements.every((either) => either.split("|").some((name) => present.has(name)));
}
