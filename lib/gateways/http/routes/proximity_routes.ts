/** An HTTP worker's report of the nearest servers goes to the coordinator of its group. */

import { callCoordinatorOf } from "../../../client/connection/coordinators.ts";
import { reportProximityMethod } from "../../../protocol/jobs/proximity.ts";
import type { PROXIMITY_ROUTES } from "../declarations/proximity.ts";
import type { ApiClient, Handlers } from "../exchange.ts";
import { success } from "../message.ts";
import { callerClient } from "./caller_client.ts";
import { identifiedWorkerId } from "./work_requests.ts";

export function proximityHandlers(client: ApiClient): Handlers<typeof PROXIMITY_ROUTES> {
  return {
    async "POST /topics/{topic}/groups/{group}/near"(exchange, input) {
      const { group, worker, worker_name, servers: near = [] } = input;
      await callCoordinatorOf(
        callerClient(client, exchange),
        group,
        reportProximityMethod,
        { group, worker: identifiedWorkerId(worker, worker_name), near },
        exchange.remainingMs(),
      );
      return success({});
    },
  };
}
