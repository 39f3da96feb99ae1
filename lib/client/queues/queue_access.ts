/** This module declares the part of the client that a queue uses. */

import type { Deadline } from "../connection/deadline.ts";
import type { EnqueueAccess } from "../jobs/enqueue.ts";
import type { Enqueued, EnqueueOptions } from "../jobs/enqueue_options.ts";
import type { ConfigurationAccess } from "../jobs/group_configuration.ts";
import type { JobGroup } from "../jobs/job_group.ts";
import type { DeleteTopicOptions } from "../topic_admin.ts";
import type { WorkAccess } from "../workers/work_options.ts";

export type QueueAccess = WorkAccess & EnqueueAccess & ConfigurationAccess & {
  storeJob(
    topic: string,
    value: unknown,
    options: EnqueueOptions,
    deadline?: Deadline,
  ): Promise<Enqueued>;
  jobs(group: string): JobGroup;
  deleteTopic(name: string, options: DeleteTopicOptions): Promise<boolean>;
};
