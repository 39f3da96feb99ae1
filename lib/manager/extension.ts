/** This module defines how a higher layer adds a service to a manager, which cannot import it. */

import type { ResponseThrottle } from "../base/load/response_throttle.ts";
import type { CoordinatorAccess } from "../client/connection/coordinators.ts";
import type { GatedContext } from "./gate.ts";

export interface ExtensionContext extends GatedContext {
  /** The client for the coordinator partitions, or null if this manager has none. */
  readonly coordinatorPartitions: CoordinatorAccess | null;
  readonly groupRetentionMs: number | null;
  /** Limits the rate of the manager's expensive responses about the whole cluster. */
  readonly responseThrottle: ResponseThrottle;
}

/** Registers the handlers of a service and starts it. The manager stops it when it stops itself. */
export type ManagerExtension = (context: ExtensionContext) => { stop(): void };
