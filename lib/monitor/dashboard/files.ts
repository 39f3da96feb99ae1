/** This module serves the dashboard's static files, which are embedded in the program. */

import page from "./page/index.html" with { type: "text" };
import app from "./page/app.js" with { type: "text" };
import dashboardStyle from "./page/dashboard.css" with { type: "text" };
import feedWorker from "./page/feed_worker.js" with { type: "text" };
import groupApp from "./page/group_app.js" with { type: "text" };
import icon from "./page/icon.svg" with { type: "text" };
import preact from "./page/preact.js" with { type: "text" };
import session from "./page/session.js" with { type: "text" };
import store from "./page/store.js" with { type: "text" };
import findingLinks from "./page/cluster/finding_links.js" with { type: "text" };
import findings from "./page/cluster/findings.js" with { type: "text" };
import historyTopics from "./page/cluster/history_topics.js" with { type: "text" };
import operations from "./page/cluster/operations.js" with { type: "text" };
import overview from "./page/cluster/overview.js" with { type: "text" };
import raft from "./page/cluster/raft.js" with { type: "text" };
import server from "./page/cluster/server.js" with { type: "text" };
import topicBars from "./page/cluster/topic_bars.js" with { type: "text" };
import history from "./page/history/history.js" with { type: "text" };
import past from "./page/history/past.js" with { type: "text" };
import timeline from "./page/history/timeline.js" with { type: "text" };
import attempts from "./page/jobs/attempts.js" with { type: "text" };
import bulkChanges from "./page/jobs/bulk_changes.js" with { type: "text" };
import jobCard from "./page/jobs/job_card.js" with { type: "text" };
import jobChanges from "./page/jobs/job_changes.js" with { type: "text" };
import jobForms from "./page/jobs/job_forms.js" with { type: "text" };
import jobLifetime from "./page/jobs/job_lifetime.js" with { type: "text" };
import jobList from "./page/jobs/job_list.js" with { type: "text" };
import jobLog from "./page/jobs/job_log.js" with { type: "text" };
import jobLookup from "./page/jobs/job_lookup.js" with { type: "text" };
import jobPages from "./page/jobs/job_pages.js" with { type: "text" };
import jobRepair from "./page/jobs/job_repair.js" with { type: "text" };
import jobText from "./page/jobs/job_text.js" with { type: "text" };
import jobTimeline from "./page/jobs/job_timeline.js" with { type: "text" };
import jobsStyle from "./page/jobs/jobs.css" with { type: "text" };
import jobs from "./page/jobs/jobs.js" with { type: "text" };
import rerunForms from "./page/jobs/rerun_forms.js" with { type: "text" };
import resultCard from "./page/jobs/result_card.js" with { type: "text" };
import resultList from "./page/jobs/result_list.js" with { type: "text" };
import signalForm from "./page/jobs/signal_form.js" with { type: "text" };
import timelineEntries from "./page/jobs/timeline_entries.js" with { type: "text" };
import waitReasons from "./page/jobs/wait_reasons.js" with { type: "text" };
import wakeForm from "./page/jobs/wake_form.js" with { type: "text" };
import keyText from "./page/keys/key_text.js" with { type: "text" };
import keysStyle from "./page/keys/keys.css" with { type: "text" };
import keys from "./page/keys/keys.js" with { type: "text" };
import abilities from "./page/queues/abilities.js" with { type: "text" };
import jobChart from "./page/queues/job_chart.js" with { type: "text" };

import queueForms from "./page/queues/queue_forms.js" with { type: "text" };
import queueHealth from "./page/queues/queue_health.js" with { type: "text" };
import queueKeys from "./page/queues/queue_keys.js" with { type: "text" };
import queueList from "./page/queues/queue_list.js" with { type: "text" };
import queueSettings from "./page/queues/queue_settings.js" with { type: "text" };
import queueStatistics from "./page/queues/queue_statistics.js" with { type: "text" };
import queueVersions from "./page/queues/queue_versions.js" with { type: "text" };
import queues from "./page/queues/queues.js" with { type: "text" };
import schedules from "./page/queues/schedules.js" with { type: "text" };
import searchStyle from "./page/search/search.css" with { type: "text" };
import search from "./page/search/search.js" with { type: "text" };
import searchActions from "./page/search/search_actions.js" with { type: "text" };
import searchForm from "./page/search/search_form.js" with { type: "text" };
import searchPages from "./page/search/search_pages.js" with { type: "text" };
import actions from "./page/shared/actions.js" with { type: "text" };
import components from "./page/shared/components.js" with { type: "text" };
import dialog from "./page/shared/dialog.js" with { type: "text" };
import focus from "./page/shared/focus.js" with { type: "text" };
import formatters from "./page/shared/formatters.js" with { type: "text" };
import frame from "./page/shared/frame.js" with { type: "text" };
import requestIds from "./page/shared/request_ids.js" with { type: "text" };
import requests from "./page/shared/requests.js" with { type: "text" };
import route from "./page/shared/route.js" with { type: "text" };
import table from "./page/shared/table.js" with { type: "text" };
import times from "./page/shared/times.js" with { type: "text" };
import groups from "./page/topics/groups.js" with { type: "text" };
import keySearch from "./page/topics/key_search.js" with { type: "text" };
import messageTable from "./page/topics/message_table.js" with { type: "text" };
import messages from "./page/topics/messages.js" with { type: "text" };
import topics from "./page/topics/topics.js" with { type: "text" };
import work from "./page/topics/work.js" with { type: "text" };
import type { Route } from "../../gateways/http/exchange.ts";
import { SHARED_FILES } from "../web/files.ts";
import { READ } from "../../base/requests/effects.ts";

/** The contents of the files by their path, which is the same in `page/` and under `/dashboard/`. */
const FILES: Readonly<Record<string, string>> = {
  "app.js": app,
  "dashboard.css": dashboardStyle,
  "feed_worker.js": feedWorker,
  "group_app.js": groupApp,
  "icon.svg": icon,
  // The folder `page` is not part of the URL, and one `..` too many would leave a proxy's path.
  "preact.js": preact.replace("../../web/", "../web/"),
  "session.js": session,
  "store.js": store,
  "cluster/finding_links.js": findingLinks,
  "cluster/findings.js": findings,
  "cluster/history_topics.js": historyTopics,
  "cluster/operations.js": operations,
  "cluster/overview.js": overview,
  "cluster/raft.js": raft,
  "cluster/server.js": server,
  "cluster/topic_bars.js": topicBars,
  "history/history.js": history,
  "history/past.js": past,
  "history/timeline.js": timeline,
  "jobs/attempts.js": attempts,
  "jobs/bulk_changes.js": bulkChanges,
  "jobs/job_card.js": jobCard,
  "jobs/job_changes.js": jobChanges,
  "jobs/job_forms.js": jobForms,
  "jobs/job_lifetime.js": jobLifetime,
  "jobs/job_list.js": jobList,
  "jobs/job_log.js": jobLog,
  "jobs/job_lookup.js": jobLookup,
  "jobs/job_pages.js": jobPages,
  "jobs/job_repair.js": jobRepair,
  "jobs/job_text.js": jobText,
  "jobs/job_timeline.js": jobTimeline,
  "jobs/jobs.css": jobsStyle,
  "jobs/jobs.js": jobs,
  "jobs/rerun_forms.js": rerunForms,
  "jobs/result_card.js": resultCard,
  "jobs/result_list.js": resultList,
  "jobs/signal_form.js": signalForm,
  "jobs/timeline_entries.js": timelineEntries,
  "jobs/wait_reasons.js": waitReasons,
  "jobs/wake_form.js": wakeForm,
  "keys/key_text.js": keyText,
  "keys/keys.css": keysStyle,
  "keys/keys.js": keys,
  "queues/abilities.js": abilities,
  "queues/job_chart.js": jobChart,

  "queues/queue_forms.js": queueForms,
  "queues/queue_health.js": queueHealth,
  "queues/queue_keys.js": queueKeys,
  "queues/queue_list.js": queueList,
  "queues/queue_settings.js": queueSettings,
  "queues/queue_statistics.js": queueStatistics,
  "queues/queue_versions.js": queueVersions,
  "queues/queues.js": queues,
  "queues/schedules.js": schedules,
  "search/search.css": searchStyle,
  "search/search.js": search,
  "search/search_actions.js": searchActions,
  "search/search_form.js": searchForm,
  "search/search_pages.js": searchPages,
  "shared/actions.js": actions,
  "shared/components.js": components,
  "shared/dialog.js": dialog,
  "shared/focus.js": focus,
  "shared/formatters.js": formatters,
  "shared/frame.js": frame,
  "shared/request_ids.js": requestIds,
  "shared/requests.js": requests,
  "shared/route.js": route,
  "shared/table.js": table,
  "shared/times.js": times,
  "topics/groups.js": groups,
  "topics/key_search.js": keySearch,
  "topics/message_table.js": messageTable,
  "topics/messages.js": messages,
  "topics/topics.js": topics,
  "topics/work.js": work,
};

const TYPES: Readonly<Record<string, string>> = {
  css: "text/css; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  svg: "image/svg+xml",
  html: "text/html; charset=utf-8",
};

/**
 * The content security policy. The page may load from and connect to this server only, and may not
 * be framed.
 */
const POLICY = "default-src 'none'; script-src 'self'; worker-src 'self'; style-src 'self'; " +
  "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/**
 * The entry module: `app.js` for a queue's dashboard, or `group_app.js` for a single Raft group.
 */
export type PageModule = "app.js" | "group_app.js";

/**
 * Returns the routes of all files. The first is the HTML page that loads `module`, which also
 * answers a browser's `GET /`.
 */
export function fileRoutes(module: PageModule = "app.js"): Route[] {
  return [
    fileRoute("/dashboard", page.replace("app.js", module), "html"),
    ...Object.entries(SHARED_FILES).map(([path, text]) => fileRoute(path, text)),
    ...Object.entries(FILES).map(([path, text]) => fileRoute(`/dashboard/${path}`, text)),
  ];
}

function fileRoute(path: string, body: string, extension = path.split(".").at(-1)!): Route {
  const headers = {
    "content-type": TYPES[extension],
    "content-security-policy": POLICY,
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
  };
  const response = { status: 200, headers, body };
  return { method: "GET", effect: READ, path, open: true, run: () => Promise.resolve(response) };
}
