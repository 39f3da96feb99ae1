/**
 * This module collects the evidence, which is the set of observations on which a diagnosis of the
 * cluster is based. It queries the managers and the individual servers.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { labelOf, type MetricFamily } from "../../base/metrics.ts";
import { rejectionOf } from "../../base/tls_rejection.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  leadersMethod,
  metadataMethod,
  type Method,
  metricsMethod,
} from "../../protocol/mod.ts";
import { backupRoutineIn } from "./findings/backup_findings.ts";
import { hasClusterConflictIn } from "./findings/conflict_findings.ts";
import { corruptGroupsIn, sinceMendMsIn } from "./findings/corruption_findings.ts";
import { diskUsageIn } from "./reports/disk_reports.ts";
import type { Contact, ReplicaLag } from "./evidence.ts";
import { unprotectedGroupsIn } from "./findings/second_replica_findings.ts";
import { fitnessReportsIn } from "./findings/fitness_findings.ts";
import { identitiesIn } from "./findings/identities.ts";
import { joinListIn } from "./findings/join_lists.ts";
import { jobReportsIn } from "./reports/job_reports.ts";
import { lagsIn } from "./findings/lagging.ts";
import { copyStartIn } from "./findings/copy_findings.ts";
import { droppedLinesIn } from "./findings/log_findings.ts";
import { contactFailure } from "../../consensus/diagnosis/member_contacts.ts";
import { groupsMissingMessagesOf } from "./findings/missed_messages.ts";
import { loopDelaysIn } from "./findings/overload_findings.ts";
import { storeUsageIn } from "./findings/store_findings.ts";
import { timeReportsIn } from "./findings/time_findings.ts";
import { tlsReportIn } from "./findings/tls_findings.ts";
import { memoryUsageIn } from "./findings/memory_findings.ts";

/** Sends a request to any manager that can answer it. The promise rejects after `deadlineMs`. */
export type CallManagers = <Request, Reply>(
  method: Method<Request, Reply>,
  request: Request,
  deadlineMs: number,
) => Promise<Reply>;

type Server = Pick<ClusterStatus["managers"][number], "id" | "address">;

/** Sends a request to the server at `address`. */
export type CallServer = <Request, Reply>(
  address: string,
  method: Method<Request, Reply>,
  request: Request,
  deadlineMs: number,
) => Promise<Reply>;

/**
 * The timeouts for reading the status. They are short so that a failing cluster is diagnosed
 * quickly.
 */
const LINEARIZABLE_TIMEOUT_MS = 4_000;
const STALE_TIMEOUT_MS = 2_000;
const CURRENT = { consistency: "linearizable" } as const;
/**
 * The time after which a server of a queue cluster counts as unresponsive. It is short enough to
 * report an outage within a second.
 */
export const SERVER_TIMEOUT_MS = 700;
/** By default, the managers' leader hears from every running server once a second. */
const RECENT_CONTACT_MS = 1_200;

/**
 * Returns the status from the leader of the managers, or a stale status from any manager if there
 * is no quorum. Rejects if no manager responds, or if only this process cannot reach their leader.
 */
export async function readStatus(
  callManagers: CallManagers,
): Promise<[status: ClusterStatus, stale: boolean]> {
  const readCurrent = () => callManagers(clusterStatusMethod, CURRENT, LINEARIZABLE_TIMEOUT_MS);
  const first = await readCurrent().catch(requireRetryable);
  if (!(first instanceof TrilogError)) return [first, false];
  const stale = await callManagers(clusterStatusMethod, { consistency: "stale" }, STALE_TIMEOUT_MS)
    .catch(() => Promise.reject(first));
  // A leader without a majority has stepped down by now. If there is one, the first request has
  // probably spent its time on the connection.
  const leader = stale.managers.find(({ role }) => role === "leader");
  if (leader === undefined) return [stale, true];
  const second = await readCurrent().catch(requireRetryable);
  if (!(second instanceof TrilogError)) return [second, false];
  // Unlike the status, this read is also served by followers.
  const read = await callManagers(metadataMethod, { topics: [], ...CURRENT }, STALE_TIMEOUT_MS)
    .catch(requireRetryable);
  if (read instanceof TrilogError) return [stale, true];
  const reason = `the managers have a majority, but their leader ${leader.id} does not answer ` +
    `this client in time. Check the connection to ${leader.address}`;
  const message = `Cannot read the cluster's status: ${reason}`;
  throw new TrilogError("unavailable", message, { cause: second });
}

/** Returns the error if another attempt may succeed, and throws it otherwise. */
function requireRetryable(thrown: unknown): TrilogError {
  const error = toTrilogError(thrown);
  if (!error.retryable) throw error;
  return error;
}

/** Contacts every server of the cluster directly, and returns the results by server name. */
export async function readContacts(
  { managers, brokers }: Pick<ClusterStatus, "managers" | "brokers">,
  callServer: CallServer,
  deadlineMs: number = SERVER_TIMEOUT_MS,
  metricsDeadlineMs: number = deadlineMs,
): Promise<Map<string, Contact>> {
  // The manager and the broker of one server share their address and their metrics.
  const servers = new Set([...managers, ...brokers].map(({ address }) => address));
  const responses = new Map([...servers].map((address) => [
    address,
    callServer(address, metricsMethod, { asker: "explain" }, metricsDeadlineMs),
  ]));
  const recentlyHeard = new Set([
    ...managers.filter(({ role, lastHeardMs }) => role === "leader" || isRecent(lastHeardMs)),
    ...brokers.filter(({ lastHeartbeatMs }) => isRecent(lastHeartbeatMs)),
  ].map(({ address }) => address));
  const contact = async ({ id, address }: Server, probe: Promise<unknown>) => {
    // Metrics are expensive with thousands of partitions, so a server that is slow to return them
    // still counts as reachable.
    const metrics = responses.get(address)!.then(
      ({ families }) => reportsIn(id, families),
      ignoreBecause("a finding says that the metrics are missing", {
        freeBytes: null,
        lacksMetrics: true,
      }),
    );
    const probed = await probe.then(() => ({ failure: null }), contactOutcome);
    // A server that the managers have just heard from is probably only busy or far away, where a new
    // connection alone takes most of the probe's time.
    const isOnlySlow = recentlyHeard.has(address) && !("lacksMetrics" in await metrics);
    const outcome = isOnlySlow ? { failure: null } : probed;
    const reportedMetrics = outcome.failure === null ? await metrics : { freeBytes: null };
    return [id, { ...outcome, ageMs: 0, ...reportedMetrics }] as const;
  };
  const topics = { topics: [], consistency: "stale" } as const;
  return new Map(
    await Promise.all([
      ...managers.map((server) =>
        contact(server, callServer(server.address, metadataMethod, topics, deadlineMs))
      ),
      ...brokers.map((server) =>
        contact(server, callServer(server.address, leadersMethod, { groups: [] }, deadlineMs))
      ),
    ]),
  );
}

function isRecent(sinceContactMs: number | null): boolean {
  return sinceContactMs !== null && sinceContactMs <= RECENT_CONTACT_MS;
}

/** Returns everything that a diagnosis needs from the metrics of the server named `id`. */
export function reportsIn(
  id: string,
  families: readonly MetricFamily[],
): Omit<Contact, "failure" | "ageMs"> {
  return {
    freeBytes: freeBytesOf(families),
    disk: diskUsageIn(families),
    memory: memoryUsageIn(families),
    directory: directoryOf(families),
    http: httpOf(families),
    flags: flagsOf(families),
    identities: identitiesIn(families),
    joinList: joinListIn(families),
    groups: groupsMissingMessagesOf(families),
    lags: lagsIn(families),
    jobs: jobReportsIn(id, families),
    replicaLags: replicaLagsOf(families),
    store: storeUsageIn(families),
    backups: backupRoutineIn(families),
    tls: tlsReportIn(families),
    hasClusterConflict: hasClusterConflictIn(families),
    corruptGroups: corruptGroupsIn(families),
    sinceMendMs: sinceMendMsIn(families),
    copyStart: copyStartIn(families),
    unprotectedGroups: unprotectedGroupsIn(families),
    droppedLines: droppedLinesIn(families),
    loopDelays: loopDelaysIn(id, families),
    ...timeReportsIn(families),
    ...fitnessReportsIn(families),
  };
}

/** Returns the free space on a server's data disk, or null if its metrics do not include it. */
export function freeBytesOf(families: readonly MetricFamily[]): number | null {
  const family = families.find(({ name }) => name === "trilog_disk_free_bytes");
  return family?.samples[0]?.value ?? null;
}

/** Returns the followers that are or may be far behind, in the Raft groups that a server leads. */
export function replicaLagsOf(families: readonly MetricFamily[]): ReplicaLag[] {
  const lagsOfMetric = (metric: string) =>
    (families.find(({ name }) => name === metric)?.samples ?? []).map(({ labels, value }) => ({
      group: labelOf(labels, "group"),
      replicaId: labelOf(labels, "replica"),
      entries: value,
    }));
  return [
    ...lagsOfMetric("trilog_replica_behind_entries"),
    ...lagsOfMetric("trilog_replica_unconfirmed").map((lag) => ({ ...lag, entries: null })),
  ];
}

/** Returns a server's data directory, or null if its metrics do not include it. */
function directoryOf(families: readonly MetricFamily[]): string | null {
  return infoLabel(families, "directory");
}

/**
 * Returns a manager's `--http` address, or null if it has none or its metrics do not include it.
 */
function httpOf(families: readonly MetricFamily[]): string | null {
  return infoLabel(families, "http");
}

function flagsOf(families: readonly MetricFamily[]): Record<string, string> | null {
  const family = families.find(({ name }) => name === "trilog_flag_info");
  return family === undefined ? null : Object.fromEntries(
    family.samples.map(({ labels }) => [labelOf(labels, "flag"), labelOf(labels, "value")]),
  );
}

function infoLabel(families: readonly MetricFamily[], label: string): string | null {
  const family = families.find(({ name }) => /^trilog_(data|manager)_info$/.test(name));
  return family === undefined ? null : labelOf(family.samples[0].labels, label) || null;
}

export type ContactOutcome = Pick<Contact, "failure" | "isCertificateRejected">;

export function contactOutcome(thrown: unknown): ContactOutcome {
  const failure = contactFailure(thrown);
  const isCertificateRejected = failure !== null && rejectionOf(thrown) !== null;
  return isCertificateRejected ? { failure, isCertificateRejected } : { failure };
}
