/** This module counts the jobs of a rerun's report by reason. */

import { counted } from "../../base/text/units.ts";
import { formatJobAddress, type JobAddress } from "../../protocol/jobs/job_address.ts";

export const MAX_LISTED = 100;

interface Counted {
  count: number;
  readonly addresses: string[];
}

export class JobTally<Reason extends string> {
  private readonly byReason = new Map<Reason, Counted>();

  /** `sentenceOf` receives a text such as `3 jobs`. */
  constructor(private readonly sentenceOf: (jobs: string, reason: Reason) => string) {}

  add(reason: Reason, job: JobAddress | null, count = 1): void {
    const jobs = this.byReason.get(reason) ?? { count: 0, addresses: [] };
    this.byReason.set(reason, jobs);
    jobs.count += count;
    if (job !== null && jobs.addresses.length < MAX_LISTED) {
      jobs.addresses.push(formatJobAddress(job));
    }
  }

  list(): (Counted & { reason: Reason; message: string })[] {
    return [...this.byReason].map(([reason, jobs]) => (
      { reason, ...jobs, message: this.sentenceOf(counted(jobs.count, "job"), reason) }
    ));
  }
}
