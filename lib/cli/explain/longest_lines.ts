/**
 * This module asks for the key with the most waiting jobs in each group whose lines are full. Keys
 * belong to messages, so no metric carries them, and a user without `consume` gets no answer.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { displayText } from "../../base/encoding/bytes.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import { type ClusterStatus, COORDINATOR_TOPIC, listKeysMethod } from "../../protocol/mod.ts";
import type { CallServer } from "../../monitor/explain/collect_evidence.ts";
import type { JobReports, QueueReport } from "../../monitor/explain/reports/job_reports.ts";

const TIMEOUT_MS = 2_500;

/** Returns the reports with `longestLine`, wherever it could be read. */
export async function withLongestLines(
  jobs: JobReports,
  { partitions, brokers }: Pick<ClusterStatus, "partitions" | "brokers">,
  callServer: CallServer,
): Promise<JobReports> {
  const withLine = async (queue: QueueReport): Promise<QueueReport> => {
    const { group, server, fullLines } = queue;
    if (!fullLines) return queue;
    const coordinator = partitions.find(({ topic, partition }) =>
      topic === COORDINATOR_TOPIC && partition === coordinatorPartitionOf(group)
    );
    const leader = brokers.find(({ id }) => id === server);
    if (coordinator === undefined || leader === undefined) return queue;
    const request = {
      raftGroupId: coordinator.raftGroupId,
      epoch: coordinator.epoch,
      group,
      limit: 1,
    };
    const list = await callServer(leader.address, listKeysMethod, request, TIMEOUT_MS)
      .catch(ignoreBecause("the key only adds detail to a finding", null));
    const first = list?.keys.at(0);
    if (first === undefined) return queue;
    const key = first.key && displayText(first.key);
    return { ...queue, longestLine: { key, waiting: first.waiting, keyCount: list!.keyCount } };
  };
  return { ...jobs, queues: await Promise.all(jobs.queues.map(withLine)) };
}
