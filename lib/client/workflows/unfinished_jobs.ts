/** This module reads what a replay needs of the unfinished jobs of a queue. */

import { deliveredSteps, openWaitsOf } from "../../protocol/jobs/delivered_steps.ts";
import type { PinnedAddress } from "../../protocol/mod.ts";
import { parseJobAddress } from "../../protocol/jobs/job_address.ts";
import type { JobDetails, JobPage } from "../jobs/job_types.ts";
import type { QueueAccess } from "../queues/queue_access.ts";
import { readTimeline } from "./job_signals.ts";
import { isEntryOfHandler } from "./uncalled_steps.ts";

/** The package's declarations reach this type, so it cannot be derived from the protocol's codecs. */
export interface StoredRecord {
  /** The steps and waits that a handler must call. */
  readonly entries: readonly {
    readonly name: string;
    readonly kind: string;
    readonly hasEnded: boolean;
  }[];
  /** The JSON text of the steps that a delivery would carry. */
  readonly steps: string;
  readonly openWaits: readonly {
    readonly name: string;
    readonly kind: "sleep" | "signal" | "children";
  }[];
  /** The starting version, or null if the job takes that of its next worker. */
  readonly version: number | null;
  readonly highestVersion: number;
  readonly restarts: number;
  /** The JSON text of the last restart's state, or null. */
  readonly state: string | null;
}

export interface UnfinishedJob {
  readonly details: JobDetails;
  readonly readRecord: () => Promise<StoredRecord>;
}

async function readRecord(
  client: QueueAccess,
  group: string,
  address: PinnedAddress,
): Promise<StoredRecord> {
  const timeline = await readTimeline(client, group, address, true);
  const { steps, lifetime } = timeline;
  const { highestVersion = 0, restarts = 0, state = null } = lifetime ?? {};
  return {
    entries: steps.filter(isEntryOfHandler)
      .map(({ name, kind, endedAtMs }) => ({ name, kind, hasEnded: endedAtMs !== null })),
    steps: deliveredSteps(timeline),
    openWaits: openWaitsOf(timeline),
    version: lifetime?.version ?? (steps.length > 0 ? 0 : null),
    highestVersion,
    restarts,
    state,
  };
}

export async function* readUnfinished(
  client: QueueAccess,
  group: string,
  onWarning: (warning: string) => void,
): AsyncGenerator<UnfinishedJob[]> {
  let after: string | undefined;
  do {
    const page: JobPage = await client.jobs(group).list({ after, onWarning });
    yield page.jobs.map((details) => {
      const address = { ...parseJobAddress(details.address), raftGroupId: null };
      return { details, readRecord: () => readRecord(client, group, address) };
    });
    after = page.next ?? undefined;
  } while (after !== undefined);
}
