/** This module describes a plan in plain words, and reads and writes it as JSON. */

import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../base/levels.ts";
import { TrilogError } from "../../../base/errors.ts";
import { counted } from "../../../base/text/units.ts";
import { ACTIONS, workloadNamed } from "./catalog.ts";
import type { ClusterPlan, Plan, PlannedEvent, TopicPlan } from "./plan.ts";

/** `effects` holds what each event did in a run, or "" if that is not known. */
export function describePlan(plan: Plan, effects: readonly string[] = []): string[] {
  const { cluster, users, topics, workloads, events, loadMs } = plan;
  const limits = Object.entries(cluster.limits ?? {}).map(([name, value]) => `${name} ${value}`);
  const budgets = cluster.memory?.budgets.map((bytes) => bytes === null ? "ample" : `${bytes} B`);
  const eventLines = events.map((event, at) => {
    const when = `${secondsText(event.atMs)}${event.isEarly ? " after the servers' start" : ""}`;
    const text = ACTIONS.get(event.kind)!.action.describe(event, plan);
    return `At ${when}, ${text}${effects[at] ? ` (${effects[at]})` : ""}.`;
  });
  return [
    `The cluster has ${clusterText(cluster)}.`,
    ...users.length > 0 ? [`Its users are ${users.map(({ name }) => name).join(", ")}.`] : [],
    ...limits.length > 0 ? [`Its limits are lowered: ${limits.join(", ")}.`] : [],
    ...cluster.zones ? [`The zones of its servers are ${cluster.zones.join(", ")}.`] : [],
    ...budgets ? [`The memory of its brokers is ${budgets.join(", ")}.`] : [],
    ...cluster.requestMs ? [`A request costs ${cluster.requestMs} ms of processor time.`] : [],
    ...topics.map(topicText),
    ...workloads.map(({ name, user, settings }) =>
      `In the workload ${name}${user && ` of ${user}`}, ${workloadNamed(name)!.describe(settings)}.`
    ),
    ...eventLines,
    `At ${secondsText(loadMs)}, the faults heal.`,
  ];
}

function secondsText(timeMs: number): string {
  return `${(timeMs / 1_000).toFixed(3)} s`;
}

function clusterText(cluster: ClusterPlan): string {
  const { growth, managers, brokers, isUpgraded, newLevel } = cluster;
  const servers = growth === null
    ? `${counted(managers, "manager")} and ${counted(brokers, "broker")}`
    : counted(growth.initialMembers, "server");
  return isUpgraded
    ? `${servers}, and is upgraded from feature level ${SERVED_LEVEL} to ${newLevel}`
    : `${servers} at feature level ${newLevel}`;
}

function topicText(topic: TopicPlan): string {
  const clauses = [
    counted(topic.partitions, "partition"),
    ...topic.compact ? ["compaction"] : [],
    ...topic.retentionBytes ? [`a size limit of ${counted(topic.retentionBytes, "byte")}`] : [],
    ...topic.retentionMs ? [`a retention time of ${topic.retentionMs / 1_000} s`] : [],
  ];
  const cleanup = topic.untilDone ? ", and deletes finished jobs" : "";
  return `The topic ${topic.name} has ${clauses.join(" and ")}${cleanup}.`;
}

/** Returns JSON with one line for each part and each event. */
export function planJson({ events, ...setting }: Plan): string {
  const parts = Object.entries(setting).map(([key, value]) => `"${key}":${JSON.stringify(value)},`);
  const lines = events.map((event) => JSON.stringify(event)).join(",\n");
  return `{\n${parts.join("\n")}\n"events":[\n${lines}\n]\n}\n`;
}

/** Throws `invalid_argument` unless the text has the outline of a plan that this build can run. */
export function parsePlan(json: string, source: string): Plan {
  const refuse = (reason: string): never => {
    const advice = "Use a file that `trilog sim --save-plan` has written";
    throw new TrilogError("invalid_argument", `Cannot read plan ${source}: ${reason}. ${advice}`);
  };
  let plan: Plan;
  try {
    plan = JSON.parse(json);
  } catch {
    return refuse("it is not JSON");
  }
  for (const part of ["users", "frontEnds", "topics", "workloads", "events"] as const) {
    if (!Array.isArray(plan?.[part])) refuse(`it has no list "${part}"`);
  }
  if (!(plan.cluster?.brokers > 0)) refuse("it has no cluster");
  const levels = [plan.cluster.newLevel, ...plan.events.map(buildLevelOf)];
  const unserved = levels.find((level) => level! < SERVED_LEVEL || level! > HIGHEST_LEVEL);
  if (unserved !== undefined) refuse(`this build does not serve its feature level ${unserved}`);
  if (![plan.seed, plan.loadMs].every(Number.isFinite)) refuse('it lacks "seed" or "loadMs"');
  const names = plan.workloads.map((workload) => workload?.name);
  for (const name of names) if (!workloadNamed(name)) refuse(`there is no workload ${name}`);
  for (const event of plan.events) {
    const entry = ACTIONS.get(event?.kind) ?? refuse(`there is no event ${event?.kind}`);
    if (!(event.atMs >= 0)) refuse(`an event ${event.kind} has no time`);
    if (entry.workload !== null && !names.includes(entry.workload.name)) {
      refuse(`the event ${event.kind} needs the workload ${entry.workload.name}`);
    }
  }
  return plan;
}

/** Returns the level of the build with which an event restarts a server, if it does. */
function buildLevelOf(event: PlannedEvent | null): number | undefined {
  return event?.kind === "build" ? event.level as number : undefined;
}
