/**
 * PURE. This module is the catalogue of findings. It defines each kind of finding once, with its
 * code, severity, threshold and alert rule. `../DESIGN.md` says how to add one.
 */

import { BACKUP_FINDINGS } from "./backups.ts";
import { CLUSTER_FINDINGS } from "./cluster.ts";
import { CONSUMER_GROUP_FINDINGS } from "./consumer_groups.ts";
import { COPY_FINDINGS } from "./copies.ts";
import type { Severity } from "../../../consensus/diagnosis/definition.ts";
import { HISTORY_FINDINGS } from "./job_history.ts";
import { JOB_FINDINGS } from "./jobs.ts";
import { RESOURCE_FINDINGS } from "./resources.ts";
import { STEP_FINDINGS } from "./steps.ts";
import { CLOCK_FINDINGS, SCHEDULE_FINDINGS } from "./time.ts";
import { TLS_FINDINGS } from "./tls.ts";

/** The findings by the group of the rule file that contains their alerts. */
export const FINDING_GROUPS = {
  "trilog-cluster": {
    ...CLUSTER_FINDINGS,
    ...RESOURCE_FINDINGS,
    ...CLOCK_FINDINGS,
    ...TLS_FINDINGS,
    ...BACKUP_FINDINGS,
    ...COPY_FINDINGS,
  },
  "trilog-consumer-groups": CONSUMER_GROUP_FINDINGS,
  "trilog-jobs": { ...JOB_FINDINGS, ...STEP_FINDINGS, ...HISTORY_FINDINGS, ...SCHEDULE_FINDINGS },
};

export const FINDINGS = {
  ...FINDING_GROUPS["trilog-cluster"],
  ...FINDING_GROUPS["trilog-consumer-groups"],
  ...FINDING_GROUPS["trilog-jobs"],
};

export type FindingCode = keyof typeof FINDINGS;

/** Returns the fields of a finding that the catalogue determines. */
export function codeAndLevel(code: FindingCode): { code: FindingCode; level: Severity } {
  return { code, level: FINDINGS[code].level };
}
