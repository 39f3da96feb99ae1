/**
 * PURE. This module lists the diagnoses that are based on metrics. The diagnosis of the cluster
 * includes all of them, and that of a server or a topic includes those about it.
 */

import {
  explainBlockedCompactions,
  explainDiskGrowth,
  explainDisks,
  explainMissingMargins,
} from "./disk_findings.ts";
import type { Evidence, Finding } from "../evidence.ts";
import { explainLinks, explainSlowDisks } from "./fitness_findings.ts";
import { explainSecondReplicas } from "./second_replica_findings.ts";
import { explainOverloads } from "./overload_findings.ts";
import { explainJobs } from "./job_findings.ts";
import { explainBacklogs, explainLags, explainRetainedMessages } from "./lagging.ts";
import { explainLogs } from "./log_findings.ts";
import { explainGroups } from "./missed_messages.ts";
import { explainClocks, explainSchedules } from "./time_findings.ts";
import { explainTls } from "./tls_findings.ts";
import { explainClusterConflicts } from "./conflict_findings.ts";
import { explainCorruption } from "./corruption_findings.ts";
import { diskNameOf } from "../reports/shared_disks.ts";
import { explainCopies } from "./copy_findings.ts";
import { explainMemory } from "./memory_findings.ts";

/** Each returns findings whose subject is the name of the first server on a disk. */
const DISK_DIAGNOSES: readonly ((evidence: Evidence) => Finding[])[] = [
  explainDisks,
  explainDiskGrowth,
  explainMissingMargins,
];

/** Each returns findings whose subject is the name of a server. */
const SERVER_DIAGNOSES: readonly ((evidence: Evidence) => Finding[])[] = [
  explainClusterConflicts,
  explainMemory,
  explainSlowDisks,
  explainSecondReplicas,
  explainOverloads,
  explainCorruption,
  explainClocks,
  explainTls,
  explainLogs,
  explainCopies,
];

/** Each returns the findings about `topic`, or about all topics if that is undefined. */
const TOPIC_DIAGNOSES: readonly ((evidence: Evidence, topic?: string) => Finding[])[] = [
  explainGroups,
  explainLags,
  explainBacklogs,
  explainRetainedMessages,
  explainSchedules,
  explainBlockedCompactions,
  (evidence, topic) => explainJobs(evidence, { topic }),
];

export function explainServerMetrics(evidence: Evidence, server?: string): Finding[] {
  const disks = DISK_DIAGNOSES.flatMap((diagnose) => diagnose(evidence))
    .filter(({ subject }) => server === undefined || subject === diskNameOf(server, evidence));
  const findings = SERVER_DIAGNOSES.flatMap((diagnose) => diagnose(evidence))
    .filter(({ subject }) => subject === (server ?? subject));
  return [...explainLinks(evidence, server), ...disks, ...findings];
}

export function explainTopicMetrics(evidence: Evidence, topic?: string): Finding[] {
  return TOPIC_DIAGNOSES.flatMap((diagnose) => diagnose(evidence, topic));
}
