/** This module asks a simulated cluster what `trilog explain` would print. */

import { readContacts, readStatus } from "../../../monitor/explain/collect_evidence.ts";
import { evidenceOf, type Finding } from "../../../monitor/explain/evidence.ts";
import { allJobReports } from "../../../monitor/explain/reports/job_reports.ts";
import { explainSubject } from "../../../monitor/explain/subjects.ts";
import type { Session } from "./session.ts";

export async function readFindings({ client }: Session): Promise<Finding[]> {
  const [status, stale] = await readStatus(client.managers.request.bind(client.managers));
  const contacts = await readContacts(status, client.askServer.bind(client));
  const jobs = allJobReports(contacts.values());
  return explainSubject("cluster", evidenceOf(status, { stale, contacts, jobs }));
}
