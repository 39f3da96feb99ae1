/** The status of a cluster as text to read at a glance, and as JSON for scripts. */

import {
  brokerState,
  closedTopicsText,
  type ClusterState,
  clusterState,
  fewCopies,
  isOfUsers,
  isSilent,
  neededBrokers,
  partitionRows,
  type PartitionState,
} from "../explain/cluster_state.ts";
import { type Evidence, evidenceOf } from "../explain/evidence.ts";
import { faultToleranceOf } from "../explain/fault_tolerance.ts";
import { growthOf } from "../explain/growth.ts";
import { right, tableLines } from "../cli/table.ts";
import type { Terminal } from "../cli/terminal.ts";
import { counted, groupedNumber, roundedDuration, roundedSize } from "../cli/units.ts";
import type { BrokerStatus, ClusterStatus } from "../../queue/protocol/mod.ts";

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

export type PartitionRow = ReturnType<typeof partitionRows>[number];

/** The homes of groups are shown while one of them needs a look. */
function shownRows(status: ClusterStatus, stale: boolean): PartitionRow[] {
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
export function statusObject(
  status: ClusterStatus,
  stale: boolean,
  outage: string | null = null,
  contacts: Evidence["contacts"] = new Map(),
) {
  const { brokers, partitions: _, ...rest } = status;
  const rows = partitionRows(status, null, stale);
  return {
    state: outage === null ? clusterState(status, stale) : "trouble",
    stale,
    outage,
    faultTolerance: faultToleranceOf(evidenceOf(status, { stale, contacts })),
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
  const { managers, brokers, partitions } = status;
  if (stale) {
    const ofUsers = counted(partitions.filter(isOfUsers).length, "partition");
    return `NO QUORUM of the ${managers.length} managers answers; ` +
      `the state of ${counted(brokers.length, "broker")} and ${ofUsers} is unknown, ` +
      "this is the last state that one manager has";
  }
  const few = fewCopies(partitions);
  const growth = growthOf(status);
  const closed = closedTopicsText(status);
  return [
    ...(growth === null ? [] : [growth.text]),
    ...(closed === null ? [] : [closed]),
    ...someOf(managers.filter(isSilent), `${managers.length} managers SILENT`),
    brokersPart(status),
    partitionsPart(shownRows(status, false)),
    ...few === null
      ? []
      : [`${few.count === partitions.length ? "all" : few.count} have ${few.text}`],
  ].join("; ");
}

/** `1 of 3 brokers DEAD (b2)`; nothing where there are none. */
function someOf(servers: readonly { readonly id: string }[], all: string): string[] {
  if (servers.length === 0) return [];
  return [`${servers.length} of ${all} (${servers.map(({ id }) => id).join(", ")})`];
}

function brokersPart(status: ClusterStatus): string {
  const { brokers } = status;
  const parts = (["dead", "late", "slow"] as const).flatMap((state) => {
    const found = brokers.filter((broker) => brokerState(broker, status, false) === state);
    return someOf(found, `${brokers.length} brokers ${state.toUpperCase()}`);
  });
  if (parts.length === 0) parts.push(`${counted(brokers.length, "broker")} alive`);
  const needed = neededBrokers(status);
  if (brokers.length < needed) parts.push(`topics need ${needed}`);
  return parts.join(", ");
}

function troubledByState(rows: readonly PartitionRow[]): [PartitionState, PartitionRow[]][] {
  return [...Map.groupBy(rows.filter(({ state }) => state !== "ok"), ({ state }) => state)];
}

function partitionsPart(rows: readonly PartitionRow[]): string {
  const troubled = troubledByState(rows).map(([state, own]) => `${own.length} ${state}`);
  const all = counted(rows.length, "partition");
  return troubled.length === 0 ? `${all} ok` : `${all}: ${troubled.join(", ")}`;
}

function topicLines(status: ClusterStatus, stale: boolean, width: number): string[] {
  const rows = shownRows(status, stale);
  if (rows.length === 0) return ["", "no topics yet"];
  const table = [...Map.groupBy(rows, ({ topic }) => topic)].map(([topic, own]) => {
    const messages = own.reduce((sum, row) => sum + row.messages, 0);
    const sizeBytes = own.reduce((sum, row) => sum + row.sizeBytes, 0);
    const size = stale ? "-" : roundedSize(sizeBytes);
    return [topic, own.length, groupedNumber(messages), size, stale ? "unknown" : topicState(own)];
  });
  const columns = ["TOPIC", right("PARTITIONS"), right("MESSAGES"), right("SIZE"), "STATE"];
  return ["", ...tableLines(columns, table, width)];
}

/** `ok`, or the partitions in each other state: `degraded: 0-2, 7; moving: 5`. */
function topicState(rows: readonly PartitionRow[]): string {
  const on = (field: "quarantined" | "repairing") =>
    rows.flatMap((row) => row[field].map((broker) => `${row.partition} on ${broker}`));
  const [quarantined, repairing] = [on("quarantined"), on("repairing")];
  const texts = troubledByState(rows).map(([state, own]) => {
    const isAll = own.length === rows.length && own.length > 1;
    return `${state}: ${isAll ? "all" : ranges(own.map(({ partition }) => partition))}`;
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

export function ago(durationMs: number | null): string {
  return durationMs === null ? "-" : `${roundedDuration(durationMs)} ago`;
}

/** Terminals that are narrower, or whose width is unknown, get whole lines. */
const NARROWEST = 40;

/** Lines are cut to a terminal's width, never in a file or a pipe. */
export function shownWidth(terminal: Terminal): number {
  if (!terminal.stdoutIsTerminal || terminal.columns() < NARROWEST) return Infinity;
  return terminal.columns();
}
