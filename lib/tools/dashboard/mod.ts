/** The dashboard of a manager: its files, one stream of news, and what single views ask for. */

import { delegatedPartitions } from "../../queue/access/delegation.ts";
import type { Client } from "../../queue/client/client.ts";
import { groupPositions } from "../../queue/client/group_offsets.ts";
import type { Route } from "../../queue/http/exchange.ts";
import {
  auditMethod,
  describeGroupMethod,
  historyMethod,
  noSuchWork,
} from "../../queue/protocol/mod.ts";
import { Feed, type FeedOptions } from "./feed.ts";
import { fileRoutes } from "./files.ts";
import { messagesRoute, searchRoute } from "./messages.ts";
import { operationsRoute } from "./operations.ts";
import { queueGroups, raftRoute } from "./raft.ts";
import { viewRoute } from "./route.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { describeWork, oldestAtMs } from "../../queue/client/work_groups.ts";
import { limits } from "../../base/limits.ts";

export interface DashboardOptions extends FeedOptions {
  /** The Raft group of the managers. */
  readonly managersGroup: string;
}

/** The first route is the page itself. */
export function dashboardRoutes(options: DashboardOptions): Route[] {
  const { client, operations } = options;
  return [
    ...fileRoutes(),
    eventsRoute(new Feed(options)),
    historyRoute(client),
    messagesRoute(client),
    searchRoute(client),
    topicRoute(client),
    groupRoute(options),
    workRoute(options),
    raftRoute(queueGroups(client, options.managersGroup), client.askServer.bind(client)),
    ...(operations ? [operationsRoute(client)] : []),
  ];
}

function eventsRoute(feed: Feed): Route {
  return {
    method: "GET",
    path: "/dashboard/events",
    run({ headers, signal }) {
      const lastId = Number(headers["last-event-id"] ?? NaN);
      const parts = feed.watch(Number.isSafeInteger(lastId) ? lastId : null, signal);
      const type = { "content-type": "text/event-stream" };
      return Promise.resolve({ status: 200, headers: type, body: "retry: 1000\n\n", parts });
    },
  };
}

/** What is kept of a topic; the managers' status has the rest. */
function topicRoute(client: Client): Route {
  return viewRoute("topic", async ({ parameters }) => {
    const { settings } = await client.topic(parameters.text("topic"));
    return { ...settings };
  });
}

function groupRoute({ client, clock }: FeedOptions): Route {
  return viewRoute("group", async ({ parameters, managers, leftMs }) => {
    const request = { group: parameters.text("group") };
    const description = await managers.request(describeGroupMethod, request, leftMs());
    const positions = await groupPositions(client, description);
    return {
      generation: description.group.generation,
      members: description.members.map(({ id, client, host, instance, lastHeardMs }) => ({
        id,
        client,
        host,
        instance,
        heardMs: lastHeardMs === null ? null : clock.wallMs() - lastHeardMs,
      })),
      positions: positions.map(({ lost, ...position }) => ({
        ...position,
        lost: lost.map((range) => ({ ...range })),
      })),
    };
  });
}

/** A work group as the dashboard shows it: its workers, and the state of its jobs by partition. */
function workRoute({ client, clock }: FeedOptions): Route {
  return viewRoute("work", async ({ parameters, principal, from, mayReadLog }) => {
    const group = parameters.text("group");
    const work = await describeWork(delegatedPartitions(client, principal, from), group);
    if (work === null) throw noSuchWork(group);
    // A coordinator of an earlier release has not checked this.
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

/** The last day, for the timeline. `after`: the stamp of the newest moment that the page has. */
function historyRoute({ managers: own, clock }: Pick<Client, "managers" | "clock">): Route {
  return viewRoute("history", async ({ parameters, managers, leftMs }) => {
    const afterMs = parameters.optionalWhole("after") ?? 0;
    const { moments } = await own.request(historyMethod, { afterMs }, leftMs());
    const oldestMs = Math.max(afterMs, clock.wallMs() - limits.historyMs);
    // The managers judge by the rights of whoever looks at the page.
    const acts = await managers.request(auditMethod, { consistency: "stale" }, leftMs()).then(
      ({ entries }) => entries.filter(({ timeMs }) => timeMs > oldestMs),
      (thrown) => {
        if (toTrilogError(thrown).code === "not_authorized") return null;
        throw thrown;
      },
    );
    return {
      moments: moments.map(({ timeMs, seen }) => ({ timeMs, ...JSON.parse(seen) })),
      acts,
    };
  });
}
