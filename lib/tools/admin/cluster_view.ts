/** The status of a cluster as text to read at a glance, and as JSON for scripts. */

import { TrilogError } from "../../base/errors.ts";
import {
  type BrokerState,
  brokerState,
  type ClusterState,
  clusterState,
  fewCopies,
  isOfUsers,
  isSilent,
  neededBrokers,
  partitionRows,
  type PartitionState,
} from "../explain/cluster_state.ts";
import { right, tableLines } from "../cli/table.ts";
import type { Terminal } from "../cli/terminal.ts";
import { counted, groupedNumber, roundedDuration, roundedSize } from "../cli/units.ts";
import type { BrokerStatus, ClusterStatus, ManagerStatus } from "../../queue/protocol/mod.ts";

/**
 * Lines for a terminal of that width. `stale`: from a manager that cannot ask the others. `outage`: what
 * has stopped, which comes first.
 */
export function statusLines(
  status: ClusterStatus,
  stale: boolean,
  width: number,
  outage: string | null = null,
): string[] {
  const { clusterId, version, term } = status;
  const parts = summary(status, stale);
  return [
    ...(outage === null
      ? [`${HEADLINES[clusterState(status, stale)]}: ${parts}`]
      : [`${HEADLINES.trouble}: ${outage}.`, parts]),
    `cluster ${clusterId}, metadata version ${version}, managers' term ${term}`,
    "",
    ...tableLines(
      ["MANAGER", "ADDRESS", "ROLE", right("BEHIND"), right("HEARD")],
      status.managers.map((manager) => [
        manager.id,
        manager.address,
        stale ? "unknown" : isSilent(manager) ? "SILENT" : manager.role,
        manager.behind ?? "-",
        ago(manager.lastHeardMs),
      ]),
      width,
    ),
    "",
    ...tableLines(
      ["BROKER", "ADDRESS", "RACK", "STATE", right("HEARTBEAT"), right("LEADS"), right("HOLDS")],
      status.brokers.map((broker) => [
        broker.id,
        broker.address,
        broker.rack || "-",
        shownBrokerState(broker, status, stale) + (broker.draining ? ", draining" : ""),
        ago(broker.lastHeartbeatMs),
        broker.led,
        broker.hosted,
      ]),
      width,
    ),
    ...topicLines(status, stale, width),
  ];
}

/** The homes of groups are shown while one of them needs a look. */
function shownRows(status: ClusterStatus, stale: boolean): ReturnType<typeof partitionRows> {
  const rows = partitionRows(status, null, stale);
  const isQuiet = stale || rows.every((row) => isOfUsers(row) || row.state === "ok");
  return isQuiet ? rows.filter(isOfUsers) : rows;
}

function shownBrokerState(broker: BrokerStatus, status: ClusterStatus, stale: boolean): string {
  const state = brokerState(broker, status, stale);
  if (state === "slow") return `SLOW (${roundedDuration(broker.commitMs!)} a commit)`;
  return state === "late" || state === "dead" ? state.toUpperCase() : state;
}

/** The status as one JSON object, brokers by their names. */
export function statusObject(status: ClusterStatus, stale: boolean, outage: string | null = null) {
  const { brokers, partitions: _, ...rest } = status;
  const rows = partitionRows(status, null, stale);
  return {
    state: outage === null ? clusterState(status, stale) : "trouble",
    stale,
    outage,
    ...rest,
    brokers: brokers.map((broker) => ({ ...broker, state: brokerState(broker, status, stale) })),
    partitions: rows.filter(isOfUsers),
    homes: rows.filter((row) => !isOfUsers(row)),
  };
}

const HEADLINES: Readonly<Record<ClusterState, string>> = {
  healthy: "HEALTHY",
  busy: "BUSY",
  suspect: "SUSPECT",
  trouble: "TROUBLE",
  no_quorum: "TROUBLE",
};

function summary(status: ClusterStatus, stale: boolean): string {
  const parts = stale ? lastKnown(status) : [
    ...managersPart(status.managers),
    brokersPart(status),
    partitionsPart(shownRows(status, false).map(({ state }) => state)),
    ...copiesPart(status),
  ];
  return parts.join("; ");
}

function lastKnown({ managers, brokers, partitions }: ClusterStatus): string[] {
  return [
    `NO QUORUM of the ${managers.length} managers answers`,
    `the state of ${counted(brokers.length, "broker")} and ` +
    `${
      counted(partitions.filter(isOfUsers).length, "partition")
    } is unknown, this is the last state that one manager has`,
  ];
}

function managersPart(managers: readonly ManagerStatus[]): string[] {
  const silent = managers.filter(isSilent).map(({ id }) => id);
  if (silent.length === 0) return [];
  return [`${silent.length} of ${managers.length} managers SILENT (${silent.join(", ")})`];
}

function brokersPart(status: ClusterStatus): string {
  const { brokers } = status;
  const inState = (state: BrokerState) =>
    brokers.filter((broker) => brokerState(broker, status, false) === state).map(({ id }) => id);
  const parts = (["dead", "late", "slow"] as const).flatMap((state) => {
    const ids = inState(state);
    if (ids.length === 0) return [];
    return [
      `${ids.length} of ${brokers.length} brokers ${state.toUpperCase()} (${ids.join(", ")})`,
    ];
  });
  if (parts.length === 0) parts.push(`${counted(brokers.length, "broker")} alive`);
  const needed = neededBrokers(status);
  if (brokers.length < needed) parts.push(`topics need ${needed}`);
  return parts.join(", ");
}

function partitionsPart(states: readonly PartitionState[]): string {
  const counts = new Map<PartitionState, number>();
  for (const state of states) counts.set(state, (counts.get(state) ?? 0) + 1);
  const troubled = [...counts].filter(([state]) => state !== "ok");
  const all = counted(states.length, "partition");
  if (troubled.length === 0) return `${all} ok`;
  return `${all}: ${troubled.map(([state, count]) => `${count} ${state}`).join(", ")}`;
}

function copiesPart({ partitions }: ClusterStatus): string[] {
  const few = fewCopies(partitions);
  if (few === null) return [];
  return [`${few.count === partitions.length ? "all" : few.count} have ${few.text}`];
}

function topicLines(status: ClusterStatus, stale: boolean, width: number): string[] {
  const rows = shownRows(status, stale);
  const topics = [...new Set(rows.map(({ topic }) => topic))];
  if (topics.length === 0) return ["", "no topics yet"];
  const table = topics.map((topic) => {
    const own = rows.filter((row) => row.topic === topic);
    const messages = own.reduce((sum, row) => sum + row.messages, 0);
    const sizeBytes = own.reduce((sum, row) => sum + row.sizeBytes, 0);
    const size = stale ? "-" : roundedSize(sizeBytes);
    return [topic, own.length, groupedNumber(messages), size, topicState(own, stale)];
  });
  const columns = ["TOPIC", right("PARTITIONS"), right("MESSAGES"), right("SIZE"), "STATE"];
  return ["", ...tableLines(columns, table, width)];
}

/** `ok`, or the partitions in each other state: `degraded: 0-2, 7; moving: 5`. */
function topicState(
  rows: readonly Pick<
    ReturnType<typeof partitionRows>[number],
    "partition" | "state" | "quarantined" | "repairing"
  >[],
  stale: boolean,
): string {
  if (stale) return "unknown";
  const states = [...new Set(rows.map(({ state }) => state))].filter((state) => state !== "ok");
  const on = (field: "quarantined" | "repairing") =>
    rows.flatMap((row) => row[field].map((broker) => `${row.partition} on ${broker}`));
  const [quarantined, repairing] = [on("quarantined"), on("repairing")];
  const texts = states.map((state) => {
    const numbers = rows.filter((row) => row.state === state).map(({ partition }) => partition);
    if (numbers.length === rows.length && numbers.length > 1) return `${state}: all`;
    return `${state}: ${ranges(numbers)}`;
  });
  if (quarantined.length > 0) texts.push(`quarantined: ${firstOf(quarantined)}`);
  if (repairing.length > 0) texts.push(`repairing rot: ${firstOf(repairing)}`);
  return texts.join("; ") || "ok";
}

/** Ranges and replicas that are written out; the rest is a number. */
const MOST_RANGES = 6;

/** Ascending numbers as `0-2, 7`, the first few ranges only. */
function ranges(numbers: readonly number[]): string {
  const all: [from: number, to: number][] = [];
  for (const number of numbers) {
    const last = all.at(-1);
    if (last !== undefined && last[1] === number - 1) last[1] = number;
    else all.push([number, number]);
  }
  const shown = all.slice(0, MOST_RANGES);
  const left = all.slice(MOST_RANGES).reduce((sum, [from, to]) => sum + to - from + 1, 0);
  const texts = shown.map(([from, to]) => from === to ? `${from}` : `${from}-${to}`);
  return texts.join(", ") + (left === 0 ? "" : ` and ${left} more`);
}

function firstOf(texts: readonly string[]): string {
  const left = texts.length - MOST_RANGES;
  return texts.slice(0, MOST_RANGES).join(", ") + (left > 0 ? ` and ${left} more` : "");
}

function ago(durationMs: number | null): string {
  return durationMs === null ? "-" : `${roundedDuration(durationMs)} ago`;
}

/** `TOPIC/PARTITION` as typed; throws `usage`. */
export function parsePartition(text: string): { topic: string; partition: number } {
  const match = /^([^/]+)\/(\d{1,9})$/.exec(text);
  if (match !== null) return { topic: match[1], partition: Number(match[2]) };
  throw new TrilogError(
    "usage",
    `Cannot use ${JSON.stringify(text)}: expected TOPIC/PARTITION, such as logs/0`,
  );
}

/** Terminals that are narrower, or whose width is unknown, get whole lines. */
const NARROWEST = 40;

/** Lines are cut to a terminal's width, never in a file or a pipe. */
export function shownWidth(terminal: Terminal): number {
  if (!terminal.stdoutIsTerminal || terminal.columns() < NARROWEST) return Infinity;
  return terminal.columns();
}
