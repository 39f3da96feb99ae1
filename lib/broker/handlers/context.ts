/** This module declares the parts of a broker that its handlers use. */

import type { Clock } from "../../base/time/clock.ts";
import type { ServerProcess } from "../../consensus/multiraft/process.ts";
import type { Access } from "../../protocol/access/access.ts";
import type { CoordinatorService } from "../../coordinator/service/coordinator_service.ts";
import type { FetchService } from "../fetch/fetching.ts";
import type { CommittedOffsets } from "../links/committed_offsets.ts";
import type { CoordinatorLink } from "../links/coordinator_link.ts";
import type { BrokerMetrics } from "../monitoring/broker_metrics.ts";
import type { JobIds } from "../produce/job_ids.ts";
import type { Hosting } from "../replicas/hosting.ts";
import type { LatestAssignments } from "../replicas/latest_assignments.ts";
import type { ReplicaLookup } from "../replicas/replica_lookup.ts";
import type { PartitionRouter } from "./partition_router.ts";

export interface HandlerContext {
  readonly clock: Clock;
  readonly process: ServerProcess;
  readonly access: Access;
  readonly router: PartitionRouter;
  readonly hosting: Hosting;
  readonly assignments: LatestAssignments;
  readonly replicas: ReplicaLookup;
  readonly coordinators: CoordinatorService;
  readonly coordinatorLink: CoordinatorLink;
  readonly committedOffsets: CommittedOffsets;
  readonly fetching: FetchService;
  readonly jobIds: JobIds;
  readonly metrics: BrokerMetrics;
}
