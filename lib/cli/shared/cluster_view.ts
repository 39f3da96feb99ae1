/** This module formats the status of a cluster as text and as JSON. */

import {
  brokerState,
  closedTopicsText,
  type ClusterState,
  clusterState,
  isOutOfContact,
  isUserPartition,
  lowReplicationOf,
  neededBrokers,
  partitionRows,
  type PartitionState,
  partitionState,
} from "../../monitor/explain/cluster_state.ts";
import {
  type Evidence,
  evidenceOf,
  type Finding,
  type StoreUsage,
} from "../../monitor/explain/evidence.ts";
import { faultToleranceOf } from "../../monitor/explain/reports/fault_tolerance.ts";
import { brokenLinksOf, impairmentsOf } from "../../monitor/explain/findings/fitness_findings.ts";
import { loneWritersOf } from "../../monitor/explain/findings/second_replica_findings.ts";
import { growthOf } from "../../monitor/explain/reports/growth.ts";
import { nearRackLines } from "../../monitor/explain/reports/near_racks.ts";
import { leaderRackOf, leaderRackText } from "../../monitor/explain/reports/leader_rack.ts";
import { rackToleranceOf } from "../../monitor/explain/reports/rack_tolerance.ts";
import { storeUsageOf, usageText } from "../../monitor/explain/findings/store_findings.ts";
import { findingLines } from "../../consensus/diagnosis/format_findings.ts";
import { explainDeadRecords } from "../../monitor/explain/findings/job_findings.ts";
import { allJobReports } from "../../monitor/explain/reports/job_reports.ts";
import { right, tableLines } from "../../terminal/table.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import { wrapped } from "../../terminal/width.ts";
import { counted, groupedNumber, roundedDuration, roundedSize } from "../../base/text/units.ts";
import { type BrokerStatus, type ClusterStatus, isStorePartition } from "../../protocol/mod.ts";
import { isValuePartition } from "../../protocol/jobs/value_partitions.ts";

/**
 * Returns the status as lines of at most `width` columns. `stale` is true if the status comes from
 * a manager without a quorum. `outage` describes what is unavailable, and is shown first.
 */
export function statusLines(
  status: ClusterStatus,
  stale: boolean,
  width: number,
  outage: string | null = null,
  contacts: Evidence["contacts"] = new Map(),
): string[] {
  const { clusterId, version, term } = status;
  const impairments = impairmentsOf({ contacts });
  const parts = [...impairments.map(({ text }) => text), summary(status, stale, contacts)].join(
    "; ",
  );
  return [
    ...(outage === null
      ? [`${HEADLINES[clusterState(status, stale, impairments)]}: ${parts}`]
      : [`${HEADLINES.trouble}: ${outage}.`, parts]),
    `cluster ${clusterId}, metadata version ${version}, managers' term ${term}`,
    ...stale ? [] : [
      ...rackLines(status),
      ...leaderRackLines(status, width),
      ...toleranceLines(evidenceOf(status, { contacts }), width),
    ],
    "",
    ...tableLines(
      ["MANAGER", "ADDRESS", "ROLE", right("BEHIND"), right("LAST CONTACT")],
      status.managers.map((manager) => [
        manager.id,
        manager.address,
        stale ? "unknown" : isOutOfContact(manager) ? "SILENT" : manager.role,
        manager.behind ?? "-",
        ago(manager.lastHeardMs),
      ]),
      width,
    ),
    "",
    ...tableLines(
      ["BROKER", "ADDRESS", "RACK", "STATE", right("HEARTBEAT"), right("LEADS"), right("REPLICAS")],
      status.brokers.map((broker) => [
        broker.id,
        broker.address,
        broker.rack || "-",
        brokerStateText(broker, status, stale) + (broker.draining ? ", draining" : ""),
        ago(broker.lastHeartbeatMs),
        broker.led,
        broker.hosted,
      ]),
      width,
    ),
    ...topicLines(status, stale, width),
    ...storeLines(status, stale, contacts),
    ...warningsOf(status, contacts).flatMap((warning) => ["", ...findingLines([warning], width)]),
  ];
}

function toleranceLines(evidence: Evidence, width: number): string[] {
  const { tolerableFailures, reason } = faultToleranceOf(evidence);
  if (reason === null) return [`servers: any ${tolerableFailures} may fail`];
  return wrapped(`servers: none may fail, because ${reason}`, width);
}

function rackLines(status: ClusterStatus): string[] {
  const tolerance = rackToleranceOf(status);
  if (tolerance === null) return [];
  if (tolerance.anyRackMayFail) return ["racks: any one may fail"];
  return [`racks: ${tolerance.reason}. ${tolerance.advice}`];
}

function leaderRackLines(status: ClusterStatus, width: number): string[] {
  const report = leaderRackOf(status);
  const lines = report === null ? nearRackLines(status) : [leaderRackText(report)];
  return lines.flatMap((line) => wrapped(line, width));
}

/** Describes the key-value store, if the cluster has one. */
function storeLines(status: ClusterStatus, stale: boolean, contacts: Evidence["contacts"]) {
  const row = partitionRows(status, null, stale).find(isStorePartition);
  if (row === undefined) return [];
  const usage = storeUsageOf({ status, contacts });
  const parts = [
    row.state,
    ...stale || row.leader === null ? [] : [`led by ${row.leader}`],
    `on ${row.replicas.toSorted().join(", ")}`,
    ...usage === null ? [] : [usageText(usage)],
  ];
  return ["", `key-value store: ${parts.join("; ")}`];
}

/** A warning changes neither the cluster's state nor the exit status. */
function warningsOf(status: ClusterStatus, contacts: Evidence["contacts"]): Finding[] {
  return explainDeadRecords(
    evidenceOf(status, { contacts, jobs: allJobReports(contacts.values()) }),
  );
}

export type PartitionRow = ReturnType<typeof partitionRows>[number];

/**
 * Returns the partitions to show. Coordinator partitions are included only if one of them has a
 * problem.
 */
function visiblePartitionRows(status: ClusterStatus, stale: boolean): PartitionRow[] {
  const rows = partitionRows(status, null, stale).filter((row) => !isStorePartition(row));
  const hideCoordinators = stale || rows.every((row) => isUserPartition(row) || row.state === "ok");
  return hideCoordinators ? rows.filter(isUserPartition) : rows;
}

function brokerStateText(broker: BrokerStatus, status: ClusterStatus, stale: boolean): string {
  const state = brokerState(broker, status, stale);
  if (state === "slow") return `SLOW (${roundedDuration(broker.commitMs!)} per commit)`;
  return state === "late" || state === "dead" ? state.toUpperCase() : state;
}

/**
 * Returns the status as one JSON object, in which brokers are identified by name. The key `homes`
 * lists the coordinator partitions, which store the state of groups and transactions. `store` is null
 * until the key-value store has been used, and `valuePartitions` is absent until a job has had a large
 * value.
 */
export function statusObject(
  status: ClusterStatus,
  stale: boolean,
  outage: string | null = null,
  contacts: Evidence["contacts"] = new Map(),
) {
  const { brokers, partitions: _, ...otherFields } = status;
  const rows = partitionRows(status, null, stale);
  const internalRows = rows.filter((row) => !isUserPartition(row) && !isStorePartition(row));
  const valuePartitions = internalRows.filter(isValuePartition);
  return {
    state: outage === null ? clusterState(status, stale, impairmentsOf({ contacts })) : "trouble",
    stale,
    outage,
    brokenLinks: brokenLinksOf({ contacts }).map(({ ends }) => ends),
    faultTolerance: faultToleranceOf(evidenceOf(status, { stale, contacts })),
    rackTolerance: stale ? null : rackToleranceOf(status),
    ...otherFields,
    leaderRack: leaderRackOf(status),
    nearRacks: status.nearRacks ?? [],
    brokers: brokers.map((broker) => ({ ...broker, state: brokerState(broker, status, stale) })),
    partitions: rows.filter(isUserPartition),
    homes: internalRows.filter((row) => !isValuePartition(row)),
    ...valuePartitions.length > 0 && { valuePartitions },
    store: storeObject(rows, storeUsageOf({ status, contacts })),
    warnings: warningsOf(status, contacts),
  };
}

/** `usage` is null if the store's leader has not reported it. */
function storeObject(rows: readonly PartitionRow[], usage: StoreUsage | null) {
  const row = rows.find(isStorePartition);
  if (row === undefined) return null;
  const { startOffset: _start, endOffset: _end, messages: _messages, ...fields } = row;
  const { keys = null, sizeBytes: usedBytes = null, limitBytes = null } = usage ?? {};
  return { ...fields, keys, usedBytes, limitBytes };
}

const HEADLINES: Readonly<Record<ClusterState, string>> = {
  healthy: "HEALTHY",
  busy: "BUSY",
  suspect: "SUSPECT",
  trouble: "TROUBLE",
  no_quorum: "TROUBLE",
};

function summary(status: ClusterStatus, stale: boolean, contacts: Evidence["contacts"]): string {
  const { managers, brokers, partitions } = status;
  if (stale) {
    const userPartitions = counted(partitions.filter(isUserPartition).length, "partition");
    return `NO QUORUM of the ${managers.length} managers answers; ` +
      `the state of ${counted(brokers.length, "broker")} and ${userPartitions} is unknown, ` +
      "this is the last state that one manager has";
  }
  const rows = visiblePartitionRows(status, false);
  const internalRows = rows.filter((row) => !isUserPartition(row));
  // Before the first topic exists, the internal partitions show how many replicas it will get.
  const replicated = partitions.some(isUserPartition)
    ? partitions.filter(isUserPartition)
    : partitions;
  const isCopying = loneWritersOf({ contacts }, "joining").length > 0;
  // A replica that lacks acknowledged writes is not counted.
  const isProtected = !isCopying && loneWritersOf({ contacts }, "out_of_sync").length === 0;
  const underReplicated = isProtected ? lowReplicationOf(replicated) : null;
  const growth = growthOf(status);
  const store = partitions.find(isStorePartition);
  const storeState = store === undefined ? "ok" : partitionState(store, brokers);
  const closed = closedTopicsText(status);
  return [
    ...(status.isClosed ? ["CLOSED until `cluster restore` or `cluster open`"] : []),
    ...(growth === null ? [] : [growth.text]),
    ...(closed === null ? [] : [closed]),
    ...fractionText(managers.filter(isOutOfContact), `${managers.length} managers SILENT`),
    brokersPart(status),
    partitionsPart(rows.filter(isUserPartition), "partition"),
    ...isCopying ? ["the second replicas are being copied"] : [],
    ...underReplicated === null ? [] : [
      `${
        underReplicated.count === replicated.length ? "all" : underReplicated.count
      } have ${underReplicated.text}`,
    ],
    ...internalRows.length === 0 ? [] : [partitionsPart(internalRows, "internal partition")],
    ...storeState === "ok" ? [] : [`key-value store ${storeState}`],
  ].join("; ");
}

/**
 * Returns text such as `1 of 3 brokers DEAD (b2)` as a one-element list, or an empty list if
 * `servers` is empty. `all` is the text after "of".
 */
function fractionText(servers: readonly { readonly id: string }[], all: string): string[] {
  if (servers.length === 0) return [];
  return [`${servers.length} of ${all} (${servers.map(({ id }) => id).join(", ")})`];
}

function brokersPart(status: ClusterStatus): string {
  const { brokers } = status;
  const parts = (["dead", "late", "slow"] as const).flatMap((state) => {
    const found = brokers.filter((broker) => brokerState(broker, status, false) === state);
    return fractionText(found, `${brokers.length} brokers ${state.toUpperCase()}`);
  });
  if (parts.length === 0) parts.push(`${counted(brokers.length, "broker")} alive`);
  const requiredBrokerCount = neededBrokers(status);
  if (brokers.length < requiredBrokerCount) {
    parts.push(`topics need ${counted(requiredBrokerCount, "broker")}`);
  }
  return parts.join(", ");
}

function unhealthyByState(rows: readonly PartitionRow[]): [PartitionState, PartitionRow[]][] {
  return [...Map.groupBy(rows.filter(({ state }) => state !== "ok"), ({ state }) => state)];
}

function partitionsPart(rows: readonly PartitionRow[], noun: string): string {
  const unhealthy = unhealthyByState(rows).map(([state, groupRows]) =>
    `${groupRows.length} ${state}`
  );
  const all = counted(rows.length, noun);
  return unhealthy.length === 0 ? `${all} ok` : `${all}: ${unhealthy.join(", ")}`;
}

function topicLines(status: ClusterStatus, stale: boolean, width: number): string[] {
  const rows = visiblePartitionRows(status, stale);
  if (rows.length === 0) return ["", "no topics yet"];
  const table = [...Map.groupBy(rows, ({ topic }) => topic)].map(([topic, groupRows]) => {
    const messages = groupRows.reduce((sum, row) => sum + row.messages, 0);
    const sizeBytes = groupRows.reduce((sum, row) => sum + row.sizeBytes, 0);
    const size = stale ? "-" : roundedSize(sizeBytes);
    return [
      topic,
      groupRows.length,
      groupedNumber(messages),
      size,
      stale ? "unknown" : topicState(groupRows),
    ];
  });
  const columns = ["TOPIC", right("PARTITIONS"), right("MESSAGES"), right("SIZE"), "STATE"];
  return ["", ...tableLines(columns, table, width)];
}

/**
 * Returns `ok`, or lists the partitions in each other state, as in `degraded: 0-2, 7; moving: 5`.
 */
function topicState(rows: readonly PartitionRow[]): string {
  const replicasWith = (field: "quarantined" | "repairing") =>
    rows.flatMap((row) => row[field].map((broker) => `${row.partition} on ${broker}`));
  const [quarantined, repairing] = [replicasWith("quarantined"), replicasWith("repairing")];
  const texts = unhealthyByState(rows).map(([state, groupRows]) => {
    const isAll = groupRows.length === rows.length && groupRows.length > 1;
    return `${state}: ${isAll ? "all" : ranges(groupRows.map(({ partition }) => partition))}`;
  });
  if (quarantined.length > 0) texts.push(`quarantined: ${abbreviatedList(quarantined)}`);
  if (repairing.length > 0) texts.push(`repairing corruption: ${abbreviatedList(repairing)}`);
  return texts.join("; ") || "ok";
}

/** The maximum number of ranges or replicas to list. The rest are only counted. */
const MAX_LISTED = 6;

/** Formats ascending numbers as ranges, such as `0-2, 7`. Only the first few ranges are listed. */
function ranges(numbers: readonly number[]): string {
  const all: [from: number, to: number][] = [];
  for (const number of numbers) {
    const last = all.at(-1);
    if (last !== undefined && last[1] === number - 1) last[1] = number;
    else all.push([number, number]);
  }
  const listedRanges = all.slice(0, MAX_LISTED);
  const omitted = all.slice(MAX_LISTED).reduce((sum, [from, to]) => sum + to - from + 1, 0);
  const texts = listedRanges.map(([from, to]) => from === to ? `${from}` : `${from}-${to}`);
  return texts.join(", ") + (omitted === 0 ? "" : ` and ${omitted} more`);
}

function abbreviatedList(texts: readonly string[]): string {
  const omitted = texts.length - MAX_LISTED;
  return texts.slice(0, MAX_LISTED).join(", ") + (omitted > 0 ? ` and ${omitted} more` : "");
}

export function ago(durationMs: number | null): string {
  return durationMs === null ? "-" : `${roundedDuration(durationMs)} ago`;
}

/** Lines are not truncated on a terminal narrower than this, or one whose width is unknown. */
const MIN_TRUNCATION_WIDTH = 40;

/** Returns the width to truncate lines to. Output to a file or a pipe is never truncated. */
export function outputWidth(terminal: Terminal): number {
  if (!terminal.stdoutIsTerminal || terminal.columns() < MIN_TRUNCATION_WIDTH) return Infinity;
  return terminal.columns();
}
