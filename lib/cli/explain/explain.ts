/**
 * This module implements `trilog explain`. It collects the state that the managers and brokers
 * report (the *evidence*), and prints the conclusions drawn from that state (the *findings*).
 */

import { toTrilogError } from "../../base/errors.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import { raftViewMethod } from "../../consensus/node/raft_view.ts";
import { raftGroupName } from "../../broker/replicas/replica_manifest.ts";
import { type ClusterStatus, listGroupsMethod } from "../../protocol/mod.ts";
import type { Invocation } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printError, printResults } from "../../terminal/terminal.ts";
import { type Evidence, evidenceOf, isProblem } from "../../monitor/explain/evidence.ts";
import { allJobReports } from "../../monitor/explain/reports/job_reports.ts";
import { lagsByTopic, lagsOfActiveGroups } from "../../monitor/explain/findings/lagging.ts";
import { readRecentHistory, withTrends } from "../../monitor/explain/reports/recent_history.ts";
import {
  type CallServer,
  readContacts,
  readStatus,
  SERVER_TIMEOUT_MS,
} from "../../monitor/explain/collect_evidence.ts";
import { readStuck } from "../../monitor/explain/findings/stuck.ts";
import { explainLoss } from "../../monitor/explain/reports/predicted_loss.ts";
import { explainSubject } from "../../monitor/explain/subjects.ts";
import { findingLines } from "../../consensus/diagnosis/format_findings.ts";
import { type ManagerCall, serverCaller } from "../shared/managers_client.ts";
import { outputWidth } from "../shared/cluster_view.ts";
import { withDeadChildren } from "./dead_children.ts";
import { withLongestLines } from "./longest_lines.ts";
import { withBootstrapFlag } from "../../monitor/explain/remedies/bootstrap_flag.ts";

const PROGRESS_TIMEOUT_MS = 1_000;
const GROUPS_TIMEOUT_MS = 700;
/** Most findings rest on metrics, which a busy server returns later than it answers a probe. */
const METRICS_TIMEOUT_MS = 4_000;

export async function explain(
  { flags, args, ...output }: Invocation<
    { readonly ifDown: readonly string[] | undefined },
    { readonly subject: string | undefined }
  >,
  callManager: ManagerCall,
  caller: Caller,
): Promise<number> {
  const [status, stale] = await readStatus(callManager);
  const callServer = serverCaller(caller);
  const [contacts, progress, stuck, { groups }, recentHistory] = await Promise.all([
    readContacts(status, callServer, SERVER_TIMEOUT_MS, METRICS_TIMEOUT_MS),
    readProgress(status, args.subject, callServer),
    stale ? new Map() : readStuck(status, callServer),
    callManager(listGroupsMethod, { consistency: "stale" }, GROUPS_TIMEOUT_MS).catch((thrown) => {
      const warning = `warning: the lag of groups was not checked. ${
        toTrilogError(thrown).message
      }`;
      // Without a leader of the managers, the findings already say that they are incomplete.
      if (!stale) printError(output.terminal, warning);
      return { groups: [] };
    }),
    readRecentHistory(callManager, systemClock.wallMs()),
  ]);
  const topicLags = lagsByTopic([...contacts.values()].flatMap(({ lags = [] }) => lags));
  const lags = withTrends(
    lagsOfActiveGroups(topicLags, groups),
    recentHistory,
    systemClock.wallMs(),
  );
  const { behind: _, ...startSettings } = recentHistory;
  const reports = await withLongestLines(allJobReports(contacts.values()), status, callServer);
  const jobs = await withDeadChildren(reports, args.subject, status, callServer);
  const observations = { stale, contacts, progress, stuck, lags, jobs, ...startSettings };
  const evidence = evidenceOf(status, observations);
  const rawFindings = flags.ifDown === undefined || stale
    ? explainSubject(args.subject ?? "cluster", evidence)
    : explainLoss(flags.ifDown, evidence);
  const findings = rawFindings.map(({ command, ...finding }) => {
    return { ...finding, command: command && withBootstrapFlag(command, status.managers) };
  });
  await printResults(output, findings, findingLines(findings, outputWidth(output.terminal)));
  if (stale) return exitStatus.noResponse;
  return findings.some(isProblem) ? exitStatus.failed : exitStatus.done;
}

/**
 * Returns the replication progress of the partition `subject`, as reported by its leader. The
 * result is empty if `subject` is not a partition.
 */
async function readProgress(
  { partitions, brokers }: ClusterStatus,
  subject: string | undefined,
  callServer: CallServer,
): Promise<Evidence["progress"]> {
  const partition = partitions.find((candidate) =>
    `${candidate.topic}/${candidate.partition}` === subject
  );
  const leader = brokers.find(({ replicaId }) => replicaId === partition?.leader);
  if (partition === undefined || leader === undefined) return new Map();
  const request = { group: raftGroupName(partition), after: 0 };
  const view = await callServer(leader.address, raftViewMethod, request, PROGRESS_TIMEOUT_MS)
    .catch(ignoreBecause("the findings name a silent leader", null));
  const progress = view?.progress ?? [];
  return new Map([[
    subject!,
    progress.map(({ id, silentMs, ...otherFields }) => ({
      replicaId: id,
      unresponsiveMs: silentMs,
      ...otherFields,
    })),
  ]]);
}
