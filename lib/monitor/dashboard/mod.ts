/**
 * This module serves a manager's dashboard: its static files, one event stream, and the data routes
 * of the individual views.
 */

import { delegatedPartitions } from "../../protocol/access/delegation.ts";
import type { Client } from "../../client/client.ts";
import { groupProgress } from "../../client/consumer/group_offsets.ts";
import { ownHistoryTopics } from "../../client/jobs/group_configuration.ts";
import { publicSettingsOf } from "../../client/jobs/job_group_options.ts";
import { EVENT_STREAM_HEADERS } from "../../gateways/http/routes/event_stream.ts";
import type { Exchange, Route } from "../../gateways/http/exchange.ts";
import {
  auditMethod,
  describeGroupMethod,
  historyMethod,
  noSuchWorkGroup,
} from "../../protocol/mod.ts";
import { countRoute } from "./job_counts.ts";
import { Feed, type FeedOptions } from "./feed.ts";
import { fileRoutes } from "./files.ts";
import { messageRoute, messagesRoute, searchRoute } from "./messages.ts";
import type { OperationServices } from "./operation.ts";
import { operationsRoute } from "./operations.ts";
import { queueGroupLocator, raftRoute } from "./raft.ts";
import { HIDDEN_QUEUE } from "./queue_findings.ts";
import type { Moment } from "../explain/reports/recent_history.ts";
import { viewRoute } from "./route.ts";
import { toTrilogError } from "../../base/errors.ts";
import { type DescribedWork, describeWork, oldestAtMs } from "../../client/jobs/work_groups.ts";
import { limits } from "../../base/limits.ts";
import { READ } from "../../base/requests/effects.ts";

export interface DashboardOptions extends FeedOptions, Pick<OperationServices, "audit"> {
  /** The managers' Raft group id. */
  readonly managersGroup: string;
}

/** Returns the dashboard's routes. The first is the HTML page. */
export function dashboardRoutes(options: DashboardOptions): Route[] {
  const { client, operations } = options;
  return [
    ...fileRoutes(),
    eventsRoute(new Feed(options)),
    historyRoute(client),
    messagesRoute(client),
    messageRoute(client),
    searchRoute(client),
    topicRoute(client),
    groupRoute(options),
    workRoute(options),
    queueRoute(client),
    countRoute(client),
    raftRoute(queueGroupLocator(client, options.managersGroup), client.askServer.bind(client)),
    ...(operations ? [operationsRoute(options)] : []),
  ];
}

function eventsRoute(feed: Feed): Route {
  return {
    method: "GET",
    effect: READ,
    path: "/dashboard/events",
    run({ headers, signal, may }) {
      const lastId = Number(headers["last-event-id"] ?? NaN);
      const mayInspect = (topic: string) => may("inspect", topic);
      const parts = feed.watch(Number.isSafeInteger(lastId) ? lastId : null, signal(), mayInspect);
      const body = "retry: 1000\n\n";
      return Promise.resolve({ status: 200, headers: EVENT_STREAM_HEADERS, body, parts });
    },
  };
}

/** Serves a topic's settings. The rest of its state is in the cluster status. */
function topicRoute(client: Client): Route {
  return viewRoute("topic", async ({ parameters }) => {
    const { settings } = await client.topic(parameters.text("topic"));
    return { ...settings };
  });
}

/**
 * Serves a consumer group: its members, with the time of their last heartbeat (`heardMs`), and its
 * committed offsets (`positions`).
 */
function groupRoute(
  { client, clock }: FeedOptions,
): Route {
  return viewRoute("group", async ({ parameters, managers, remainingMs }) => {
    const request = { group: parameters.text("group") };
    const description = await managers.request(describeGroupMethod, request, remainingMs());
    const positions = await groupProgress(client, description);
    return {
      generation: description.group.generation,
      members: description.members.map((
        { id, client, host, instance, lastHeardMs: lastContactMs },
      ) => ({
        id,
        client,
        host,
        instance,
        heardMs: lastContactMs === null ? null : clock.wallMs() - lastContactMs,
      })),
      positions: positions.map(({ lost, ...offset }) => ({
        ...offset,
        lost: lost.map((range) => ({ ...range })),
      })),
    };
  });
}

async function inspectedWork(
  client: Client,
  { parameters, principal, from }: Exchange,
): Promise<DescribedWork> {
  const group = parameters.text("group");
  const work = await describeWork(delegatedPartitions(client, principal, from), group);
  if (work === null) throw noSuchWorkGroup(group);
  return work;
}

/**
 * Serves what decides which buttons the Jobs page offers to a user for a work group. `ownTopics` are
 * those that the libraries delete with a queue, or null if the user may not delete it.
 * `hiddenHistory` is the topic of its history if the user may not read that.
 */
function queueRoute(client: Client): Route {
  return viewRoute("queue", async (exchange) => {
    const { settings, lanes } = await inspectedWork(client, exchange);
    const topics = [...new Set(lanes.map(({ topic }) => topic))];
    const group = exchange.parameters.text("group");
    const ownTopics = [
      ...topics.length === 1 && topics[0] === group ? topics : [],
      ...ownHistoryTopics(group, settings.history ?? undefined),
    ];
    const mayConsume = topics.every((topic) => exchange.may("consume", topic));
    const mayDelete = mayConsume && ownTopics.every((topic) => exchange.may("admin", topic));
    const { concurrency, rate, debounce } = publicSettingsOf(settings);
    const { history = null } = settings;
    return {
      limits: {
        concurrency,
        rate: rate && { ...rate },
        perKey: settings.perKey,
        isDebounced: Boolean(debounce),
      },
      hasSteps: settings.steps,
      hasLogs: Boolean(settings.history?.logTopic),
      mayConsume,
      hiddenHistory: history && !exchange.may("consume", history.topic) ? history.topic : null,
      ownTopics: mayDelete ? ownTopics : null,
      mayProduce: topics.filter((topic) => exchange.may("produce", topic)),
    };
  });
}

/**
 * Serves a work group: its workers, and the job counts of each share partition (`lanes`). `heardMs`
 * is the time of a worker's last heartbeat.
 */
function workRoute({ client, clock }: FeedOptions): Route {
  return viewRoute("work", async (exchange) => {
    const work = await inspectedWork(client, exchange);
    const nowMs = clock.wallMs();
    return {
      oldestAtMs: await oldestAtMs(client, work),
      workers: work.workers.map(({ oldestMs, lastHeardMs: lastContactMs, ...worker }) => ({
        ...worker,
        sinceMs: worker.jobs === 0 ? null : nowMs - oldestMs,
        heardMs: nowMs - lastContactMs,
      })),
      lanes: work.lanes.map((sharePartition) => ({ ...sharePartition })),
    };
  });
}

/**
 * Serves the cluster's recorded states of the last day for the timeline. `after` is the timestamp
 * of the newest record that the page already has. In the response, `moments` holds the samples of
 * the cluster's state, `majorityMs` is the last time at which the managers had a majority, and `acts`
 * holds all of that day's entries of the audit log.
 */
function historyRoute(
  { managers: serverManagers, clock }: Pick<Client, "managers" | "clock">,
): Route {
  return viewRoute("history", async ({ parameters, managers, remainingMs, may }) => {
    const afterMs = parameters.optionalWhole("after") ?? 0;
    const { moments, majorityMs } = await serverManagers.request(
      historyMethod,
      { afterMs },
      remainingMs(),
    );
    const oldestMs = clock.wallMs() - limits.historyMs;
    // The audit log is read with the permissions of the user who views the page.
    const actions = await managers.request(auditMethod, { consistency: "stale" }, remainingMs())
      .then(
        ({ entries }) => entries.filter(({ timeMs }) => timeMs > oldestMs),
        (thrown) => {
          if (toTrilogError(thrown).code === "not_authorized") return null;
          throw thrown;
        },
      );
    return {
      moments: moments.map(({ timeMs, seen }) => {
        const moment = { timeMs, ...JSON.parse(seen) };
        const [level, , topics = []] = (moment as Moment).said ?? [];
        const isShown = topics.every((topic) => may("inspect", topic));
        return isShown ? moment : { ...moment, said: [level, HIDDEN_QUEUE] };
      }),
      majorityMs,
      acts: actions,
    };
  });
}
