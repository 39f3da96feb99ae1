/** This module implements the HTTP route that runs finished jobs again. */

import { formatJobAddress } from "../../../protocol/jobs/job_address.ts";
import { rerunJobs } from "../../../client/rerun/bulk_rerun.ts";
import { rerunJob } from "../../../client/rerun/rerun_job.ts";
import { callerClient } from "./caller_client.ts";
import type { RERUN_ROUTES } from "../declarations/rerun.ts";
import type { ApiClient, Handlers } from "../exchange.ts";
import { success } from "../message.ts";
import { omissionFields, searchFilterOf } from "./search_routes.ts";
import { reportedWarning } from "../../../client/jobs/reported_children.ts";
import { pinFields, wantsPins } from "./pinned_jobs.ts";

export function rerunHandlers(client: ApiClient): Handlers<typeof RERUN_ROUTES> {
  return {
    async "POST /groups/{group}/rerun"(exchange, { group, address, id, tag, ...given }) {
      const asCaller = callerClient(client, exchange);
      const filter = searchFilterOf(client, exchange, given);
      const { cancel_originals: cancelOriginals, skip_reported: skipReported = true } = given;
      const options = { tag, cancelOriginals, skipReported };
      if ((address ?? id) !== undefined) {
        const rerun = await rerunJob(asCaller, group, address ?? { id: id! }, options, filter);
        return success({
          tag: rerun.tag,
          added: rerun.duplicate ? 0 : 1,
          existing: rerun.duplicate ? 1 : 0,
          retired: rerun.retired,
          still_dead: rerun.stillDead.map((jobs) => ({ ...jobs })),
          left_out: [],
          omissions: [],
          address: formatJobAddress(rerun),
          ...wantsPins(exchange) && (await pinFields(client, rerun.topic))(rerun.partition),
          id: rerun.id,
        });
      }
      const { leftOut, stillDead, omissions, ...counts } = await rerunJobs(
        asCaller,
        group,
        filter,
        options,
      );
      const warning = skipReported && counts.reported &&
        reportedWarning(counts.reported, "run again");
      return success({
        ...counts,
        ...warning && { warnings: [warning] },
        still_dead: stillDead.map((jobs) => ({ ...jobs })),
        left_out: leftOut.map((jobs) => ({ ...jobs })),
        omissions: omissions.map(omissionFields),
      });
    },
  };
}
