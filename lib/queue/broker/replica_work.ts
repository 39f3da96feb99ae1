/** What a broker has for the work that gives a replica a new beginning. */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Caller } from "../../consensus/net/rpc_client.ts";
import type { NodeInfo, ReplicaId } from "../../consensus/raft/types.ts";
import type { Hosting } from "./hosting.ts";
import type { LatestAssignments } from "./latest_assignments.ts";

export interface BrokerContext {
  /** This broker's replica id. */
  readonly self: ReplicaId;
  /** This broker as a member of a group. */
  readonly node: () => NodeInfo;
  readonly hosting: Hosting;
  readonly assignments: LatestAssignments;
  /** Calls to other brokers. */
  readonly caller: Caller;
  readonly clock: Clock;
  readonly logger: Logger;
}
