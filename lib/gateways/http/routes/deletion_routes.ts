/** The routes that delete a work group or a whole queue use the library's rules. */

import {
  deleteGroupAlone,
  deleteQueue,
  noSuchQueue,
} from "../../../client/queues/queue_deletion.ts";
import { noSuchWorkGroup } from "../../../protocol/mod.ts";
import type { GROUP_ROUTES } from "../declarations/groups.ts";
import type { ApiClient, Handlers } from "../exchange.ts";
import { type HttpResponse, success } from "../message.ts";
import { callerClient } from "./caller_client.ts";

type DeletionRoutes = Pick<
  typeof GROUP_ROUTES,
  "DELETE /groups/{group}" | "DELETE /queues/{group}"
>;

export function deletionHandlers(client: ApiClient): Handlers<DeletionRoutes> {
  return {
    async "DELETE /groups/{group}"(exchange, { group }) {
      const warnings: string[] = [];
      const existed = await deleteGroupAlone(
        callerClient(client, exchange),
        group,
        (warning) => warnings.push(warning),
      );
      if (!existed) throw noSuchWorkGroup(group);
      return confirmation(`Group ${group} deleted`, warnings);
    },
    async "DELETE /queues/{group}"(exchange, { group }) {
      const warnings: string[] = [];
      const existed = await deleteQueue(
        callerClient(client, exchange),
        group,
        (warning) => warnings.push(warning),
      );
      if (!existed) throw noSuchQueue(group);
      return confirmation(`Queue ${group} deleted`, warnings);
    },
  };
}

function confirmation(message: string, warnings: readonly string[]): HttpResponse {
  return success({ message, ...warnings.length > 0 && { warnings } });
}
