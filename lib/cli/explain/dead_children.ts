/**
 * This module looks for a suspended job that waits for the repair of a dead child. No metric shows
 * that, because the parent is not told of the death. It therefore starts from the dead jobs, which
 * are usually few, and follows them to their parents. A user without `inspect` gets no answer.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import type { CallServer } from "../../monitor/explain/collect_evidence.ts";
import type { JobReports, QueueReport } from "../../monitor/explain/reports/job_reports.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import {
  type ClusterStatus,
  COORDINATOR_TOPIC,
  jobTimelineMethod,
  listJobsMethod,
  type PinnedAddress,
} from "../../protocol/mod.ts";

const TIMEOUT_MS = 2_500;
/** The search covers the queues with the newest deaths, and the first dead jobs of each. */
const MAX_QUEUES = 5;
const MAX_DEAD_JOBS = 50;

type Layout = Pick<ClusterStatus, "partitions" | "brokers">;
type DeadChild = NonNullable<QueueReport["deadChild"]>;

/** Returns the reports with `deadChild` for the queues of `subject`, wherever one was found. */
export async function withDeadChildren(
  jobs: JobReports,
  subject: string | undefined,
  layout: Layout,
  callServer: CallServer,
): Promise<JobReports> {
  const withDead = jobs.queues.filter(({ dead, hasDeadSteps }) => dead > 0 && hasDeadSteps)
    .sort((left, right) => left.sinceDeathMs - right.sinceDeathMs).slice(0, MAX_QUEUES);
  const search = new ChildSearch(layout, callServer);
  const withChild = async (queue: QueueReport): Promise<QueueReport> => {
    if (queue.suspended === 0 || (queue.group !== subject && queue.topic !== subject)) return queue;
    const found = await Promise.all(
      withDead.map((children) =>
        search.find(queue, children).catch(
          ignoreBecause("their own queue shows the dead jobs", null),
        )
      ),
    );
    const deadChild = found.find((one) => one !== null);
    return deadChild ? { ...queue, deadChild } : queue;
  };
  return { ...jobs, queues: await Promise.all(jobs.queues.map(withChild)) };
}

class ChildSearch {
  constructor(private readonly layout: Layout, private readonly callServer: CallServer) {}

  async find(parents: QueueReport, children: QueueReport): Promise<DeadChild | null> {
    const { group, topic } = children;
    const { address, fields } = this.coordinatorOf(children);
    const query = {
      state: "dead",
      topic,
      error: null,
      stack: null,
      after: null,
      limit: MAX_DEAD_JOBS,
    } as const;
    const { jobs } = await this.callServer(
      address,
      listJobsMethod,
      { ...fields, ...query },
      TIMEOUT_MS,
    );
    const pages = await Promise.all(jobs.map((job) => this.page(children, job, 0)));
    for (const [at, { parent }] of pages.entries()) {
      if (parent?.group !== parents.group || parent.topic !== parents.topic) continue;
      const { raftGroupId } = this.partitionOf(parent.topic, parent.partition);
      const child = formatJobAddress(jobs[at]);
      if (await this.awaitsRetry(parents, { ...parent, raftGroupId }, group, child)) {
        return { group, address: child, parent: formatJobAddress(parent) };
      }
    }
    return null;
  }

  private async awaitsRetry(
    queue: QueueReport,
    parent: PinnedAddress,
    childGroup: string,
    childAddress: string,
  ): Promise<boolean> {
    for (let from: number | null = 0; from !== null;) {
      const page = await this.page(queue, parent, from);
      const isAwaited = page.steps.flatMap(({ children }) => children ?? []).some((
        { awaitsRetry, group, topic, partition, offset },
      ) =>
        awaitsRetry && group === childGroup &&
        formatJobAddress({ topic, partition: partition!, offset: offset! }) === childAddress
      );
      if (isAwaited) return true;
      from = page.next as number | null;
    }
    return false;
  }

  private page(queue: QueueReport, job: PinnedAddress, from: number) {
    const { topic, partition, offset, raftGroupId } = job;
    const { address, fields } = this.coordinatorOf(queue);
    const request = { ...fields, address: { topic, partition, offset, raftGroupId }, from };
    return this.callServer(address, jobTimelineMethod, request, TIMEOUT_MS);
  }

  private coordinatorOf({ group, server }: QueueReport) {
    const { raftGroupId, epoch } = this.partitionOf(
      COORDINATOR_TOPIC,
      coordinatorPartitionOf(group),
    );
    const leader = this.layout.brokers.find(({ id }) => id === server);
    if (leader === undefined) throw new Error(`the status lacks broker ${server}`);
    return { address: leader.address, fields: { raftGroupId, epoch, group } };
  }

  private partitionOf(topic: string, partition: number) {
    const found = this.layout.partitions.find((one) =>
      one.topic === topic && one.partition === partition
    );
    if (found === undefined) throw new Error(`the status lacks partition ${topic}/${partition}`);
    return found;
  }
}
