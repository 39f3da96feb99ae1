/** This module implements the HTTP route that returns all that is stored about one job. */

import { readJobHistory } from "../../../client/search/job_history.ts";
import { callerClient } from "./caller_client.ts";
import type { JOB_HISTORY_ROUTES } from "../declarations/job_history.ts";
import type { ApiClient, Handlers } from "../exchange.ts";
import { timeOf } from "./job_fields.ts";
import { success } from "../message.ts";
import { foundJobFields } from "./search_routes.ts";
import { timelineFields } from "./step_fields.ts";
import { pinnedTargetOf } from "./pinned_jobs.ts";

export function jobHistoryHandlers(client: ApiClient): Handlers<typeof JOB_HISTORY_ROUTES> {
  return {
    async "GET /groups/{group}/job/history"(exchange, { group, address, id }) {
      const { job, timeline, details, droppedSignals, lines, areLinesHidden } =
        await readJobHistory(
          callerClient(client, exchange),
          group,
          pinnedTargetOf(exchange, address, id),
        );
      return success({
        job: foundJobFields(job),
        ...timelineFields(timeline),
        details,
        ...droppedSignals && { dropped_signals: droppedSignals },
        lines: lines.map(({ atMs, attempt, text }) => ({ time: timeOf(atMs), attempt, text })),
        lines_hidden: areLinesHidden,
      });
    },
  };
}
