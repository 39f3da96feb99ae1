/** A work group as the dashboard shows it: its workers, and the state of its jobs by partition. */

import { TrilogError } from "../../base/errors.ts";
import { describeWork, oldestAtMs } from "../../queue/client/work_groups.ts";
import type { Route } from "../../queue/http/exchange.ts";
import { noSuchWork } from "../../queue/protocol/mod.ts";
import type { FeedOptions } from "./feed.ts";
import { viewRoute } from "./route.ts";

export function workRoute({ client, clock }: FeedOptions): Route {
  return viewRoute("work", async ({ parameters, mayReadLog }) => {
    const group = parameters.text("group");
    const work = await describeWork(client, group);
    if (work === null) throw noSuchWork(group);
    // The homes have answered this server, which may see all.
    const hidden = work.lanes.find(({ topic }) => !mayReadLog(topic));
    if (hidden !== undefined) {
      const state = `you have no right consume for ${hidden.topic}`;
      throw new TrilogError("not_authorized", `Cannot show work group ${group}: ${state}`);
    }
    const nowMs = clock.wallMs();
    return {
      oldestAtMs: await oldestAtMs(client, work),
      workers: work.workers.map(({ oldestMs, lastHeardMs, ...worker }) => ({
        ...worker,
        sinceMs: worker.jobs === 0 ? null : nowMs - oldestMs,
        heardMs: nowMs - lastHeardMs,
      })),
      lanes: work.lanes.map((lane) => ({ ...lane })),
    };
  });
}
