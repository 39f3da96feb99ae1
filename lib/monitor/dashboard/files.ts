/** This module serves the dashboard's static files, which are embedded in the program. */

import app from "./page/app.js" with { type: "text" };
import findings from "./page/findings.js" with { type: "text" };
import frame from "./page/frame.js" with { type: "text" };
import group_app from "./page/group_app.js" with { type: "text" };
import style from "./page/dashboard.css" with { type: "text" };
import feed_worker from "./page/feed_worker.js" with { type: "text" };
import groups from "./page/groups.js" with { type: "text" };
import icon from "./page/icon.svg" with { type: "text" };
import page from "./page/index.html" with { type: "text" };
import messages from "./page/messages.js" with { type: "text" };
import server from "./page/server.js" with { type: "text" };
import table from "./page/table.js" with { type: "text" };
import topic_bars from "./page/topic_bars.js" with { type: "text" };
import history from "./page/history.js" with { type: "text" };
import past from "./page/past.js" with { type: "text" };
import timeline from "./page/timeline.js" with { type: "text" };
import operations from "./page/operations.js" with { type: "text" };
import overview from "./page/overview.js" with { type: "text" };
import parts from "./page/parts.js" with { type: "text" };
import preact from "./page/preact.js" with { type: "text" };
import raft from "./page/raft.js" with { type: "text" };
import store from "./page/store.js" with { type: "text" };
import topics from "./page/topics.js" with { type: "text" };
import work from "./page/work.js" with { type: "text" };
import jobs from "./page/jobs.js" with { type: "text" };
import queues from "./page/queues.js" with { type: "text" };
import queue_health from "./page/queue_health.js" with { type: "text" };
import queue_list from "./page/queue_list.js" with { type: "text" };
import queue_settings from "./page/queue_settings.js" with { type: "text" };
import job_list from "./page/job_list.js" with { type: "text" };
import job_lookup from "./page/job_lookup.js" with { type: "text" };
import job_pages from "./page/job_pages.js" with { type: "text" };
import result_list from "./page/result_list.js" with { type: "text" };
import result_card from "./page/result_card.js" with { type: "text" };
import queue_statistics from "./page/queue_statistics.js" with { type: "text" };
import job_card from "./page/job_card.js" with { type: "text" };
import job_chart from "./page/job_chart.js" with { type: "text" };
import job_forms from "./page/job_forms.js" with { type: "text" };
import job_text from "./page/job_text.js" with { type: "text" };
import job_timeline from "./page/job_timeline.js" with { type: "text" };
import timeline_entries from "./page/timeline_entries.js" with { type: "text" };
import signal_form from "./page/signal_form.js" with { type: "text" };
import schedules from "./page/schedules.js" with { type: "text" };
import keys from "./page/keys.js" with { type: "text" };
import key_text from "./page/key_text.js" with { type: "text" };
import keysStyle from "./page/keys.css" with { type: "text" };
import queue_actions from "./page/queue_actions.js" with { type: "text" };
import queue_forms from "./page/queue_forms.js" with { type: "text" };
import queue_keys from "./page/queue_keys.js" with { type: "text" };
import job_log from "./page/job_log.js" with { type: "text" };
import rerun_forms from "./page/rerun_forms.js" with { type: "text" };
import search from "./page/search.js" with { type: "text" };
import search_form from "./page/search_form.js" with { type: "text" };
import search_pages from "./page/search_pages.js" with { type: "text" };
import searchStyle from "./page/search.css" with { type: "text" };
import job_repair from "./page/job_repair.js" with { type: "text" };
import wait_reasons from "./page/wait_reasons.js" with { type: "text" };
import finding_links from "./page/finding_links.js" with { type: "text" };
import history_topics from "./page/history_topics.js" with { type: "text" };
import dialog from "./page/dialog.js" with { type: "text" };
import jobsStyle from "./page/jobs.css" with { type: "text" };
import type { Route } from "../../queue/http/exchange.ts";
import { SHARED_FILES } from "../web/files.ts";

/** The browser modules by file name: the application shell, the views, and shared components. */
const SHELL = { app, group_app, frame, feed_worker, store };
const VIEWS = { overview, server, topics, groups, work, messages, raft, history, operations };
const PARTS = {
  parts,
  table,
  findings,
  past,
  timeline,
  topic_bars,
  dialog,
  finding_links,
  history_topics,
};
const QUEUES = { queues, queue_health, queue_list, queue_settings, queue_statistics, schedules };
const JOBS = { jobs, job_list, job_pages, job_lookup, job_card, job_chart, job_forms, job_text };
const QUEUE_PARTS = { queue_actions, queue_forms, queue_keys, job_repair, wait_reasons };
const RESULTS = { result_list, result_card, job_log, rerun_forms };
const SEARCH = { search, search_form, search_pages };
const STEPS = { job_timeline, timeline_entries, signal_form };
const STORE = { keys, key_text };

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
  const modules = Object.entries({
    ...SHELL,
    ...VIEWS,
    ...PARTS,
    ...QUEUES,
    ...QUEUE_PARTS,
    ...JOBS,
    ...SEARCH,
    ...RESULTS,
    ...STEPS,
    ...STORE,
  });
  return [
    fileRoute("/dashboard", page.replace("app.js", module), "html"),
    fileRoute("/dashboard/dashboard.css", style),
    fileRoute("/dashboard/jobs.css", jobsStyle),
    fileRoute("/dashboard/search.css", searchStyle),
    fileRoute("/dashboard/keys.css", keysStyle),
    fileRoute("/dashboard/icon.svg", icon),
    // The folder `page` is not part of the URL, and one `..` too many would leave a proxy's path.
    fileRoute("/dashboard/preact.js", preact.replace("../../web/", "../web/")),
    ...Object.entries(SHARED_FILES).map(([path, text]) => fileRoute(path, text)),
    ...modules.map(([name, text]) => fileRoute(`/dashboard/${name}.js`, text)),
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
  return { method: "GET", path, open: true, run: () => Promise.resolve(response) };
}
