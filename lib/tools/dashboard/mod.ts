/** The dashboard of a manager: its files, one stream of news, and what single views ask for. */

import type { Client } from "../../queue/client/client.ts";
import { groupPositions } from "../../queue/client/group_offsets.ts";
import type { Route } from "../../queue/http/exchange.ts";
import { describeGroupMethod } from "../../queue/protocol/mod.ts";
import { Feed, type FeedOptions } from "./feed.ts";
import { fileRoutes } from "./files.ts";
import { historyRoute } from "./history.ts";
import { searchRoute } from "./message_search.ts";
import { messagesRoute } from "./messages.ts";
import { operationsRoute } from "./operations.ts";
import { queueGroups, raftRoute } from "./raft.ts";
import { viewRoute } from "./route.ts";
import { workRoute } from "./work.ts";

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
  return viewRoute("group", async ({ parameters, leftMs }) => {
    const request = { group: parameters.text("group") };
    const description = await client.managers.request(describeGroupMethod, request, leftMs());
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
