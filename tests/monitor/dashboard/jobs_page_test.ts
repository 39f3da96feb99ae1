/** These tests check the calculations of the Jobs page, which need no browser. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { JobActivity } from "../../../lib/monitor/dashboard/job_activity.ts";
import {
  barsOf,
  recentCompletions,
  recordedIntervals,
  totalOf,
  totalText,
} from "../../../lib/monitor/dashboard/page/queues/job_chart.js";
import {
  formatElapsed,
  formatSeconds,
  jsonTokens,
  parseHeaders,
  parseSeconds,
  printable,
  progressParts,
} from "../../../lib/monitor/dashboard/page/jobs/job_text.js";
import { healthOf, summaryOf } from "../../../lib/monitor/dashboard/page/queues/queue_health.js";
import { totalsOf } from "../../../lib/monitor/dashboard/page/queues/queue_list.js";
import { schedulePage } from "../../../lib/monitor/dashboard/page/queues/schedules.js";
import {
  bulkRerunOf,
  conditionsOf,
  continueSearch,
  keysOfResults,
  NOTHING_FOUND,
} from "../../../lib/monitor/dashboard/page/search/search_pages.js";
import { linkOfFinding } from "../../../lib/monitor/dashboard/page/cluster/finding_links.js";
import { foldHistories } from "../../../lib/monitor/dashboard/page/cluster/history_topics.js";
import { retryEach } from "../../../lib/monitor/dashboard/page/jobs/job_repair.js";
import { waitReason } from "../../../lib/monitor/dashboard/page/jobs/wait_reasons.js";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { dashboardStateOf } from "../../../lib/monitor/dashboard/state.ts";
import { allJobReports, jobReportsIn } from "../../../lib/monitor/explain/reports/job_reports.ts";
import { cluster, manager } from "../../manager/status_fixture.ts";
import { gauge } from "./managers.ts";

function queue(workers: number, counts: object = {}, paused = false) {
  const none = { ready: 0, unscanned: 0, running: 0, dead: 0, oldest_ready_age_seconds: null };
  return { group: "senders", paused, workers, counts: { ...none, ...counts } };
}

const waiting = (seconds: number) => ({ ready: 5_000, oldest_ready_age_seconds: seconds });

Deno.test("a queue without findings shows its state, which is fine only while it is served", () => {
  const queues = [
    queue(0, waiting(1)),
    queue(0, { unscanned: 7 }),
    queue(2, {}, true),
    queue(0, { ...waiting(5), running: 2 }),
    queue(0),
  ];
  assertEquals(queues.map((one) => healthOf(one)).map(({ level, label }) => `${level}: ${label}`), [
    "idle: waiting",
    "idle: waiting",
    "idle: paused",
    "fine: active",
    "idle: idle",
  ]);
});

Deno.test("a queue has the problems that explain finds, each once for all its topics", () => {
  const reports = ["mail", "bulk"].map((topic) => ({
    jobs: jobReportsIn(
      "b1",
      Object.entries({ workers: 0, oldest_ready_seconds: 60, since_death_seconds: 5 }).map((
        [name, value],
      ) => gauge(`trilog_jobs_${name}`, value, ["group", "senders", "topic", topic])),
    ),
  }));
  const managers = [manager("m1", { role: "leader" })];
  const evidence = evidenceOf(cluster({ managers }), { jobs: allJobReports(reports) });
  const nothing = { groups: [], work: [], lags: [], figures: new Map(), rates: new Map() };
  const observation = { ...nothing, evidence, atMs: 0, raftGroupIdOf: () => "" };
  const state = dashboardStateOf(observation, "m1", false);
  assertEquals(healthOf(queue(0), state.get("queue/senders").problems).problems, [
    { level: "trouble", label: "no worker" },
    { level: "suspect", label: "dead jobs" },
  ]);
  const paused = healthOf(queue(0, {}, true), state.get("queue/senders").problems);
  assertEquals(paused.badges.map(({ label }) => label), ["no worker", "dead jobs", "paused"]);
  assertEquals(state.get("cluster").healthy.code, "healthy");
});

Deno.test("the overview lists the queues that need attention, worst first, and counts its rows", () => {
  const judged = (group: string, level?: string) => ({
    group,
    health: healthOf(queue(1), level ? [{ level, label: "problem" }] : []),
  });
  const { title, rows } = summaryOf([judged("a"), judged("b", "suspect"), judged("c", "trouble")]);
  assertEquals([title, rows.map(({ group }) => group)], ["2 queues need attention", ["c", "b"]]);
  const many = summaryOf(Array.from({ length: 20 }, (_, at) => judged(`g${at}`, "suspect")));
  assertEquals([many.title, many.rows.length], ["12 of 20 queues that need attention", 12]);
  assertEquals(summaryOf([judged("a")]).title, "Queues");
});

Deno.test("indenting JSON changes no number, key or string", () => {
  const indented = (text: string) => jsonTokens(text)?.map(([, token]) => token).join("") ?? null;
  assertEquals(
    indented('{"id":12345678901234567890,"id":1.10,"a":[{},"\\"}: ,"]}'),
    '{\n  "id": 12345678901234567890,\n  "id": 1.10,\n  "a": [\n    {},\n    "\\"}: ,"\n  ]\n}',
  );
  const deep = "[".repeat(1_000) + "]".repeat(1_000);
  assertEquals(["", "{", "plain text", deep].map(indented), [null, null, null, null]);
});

Deno.test("control characters in users' text are escaped, and line breaks are kept", () => {
  assertEquals(printable("a\u202eb\u001b[31m\r\n\tc"), "a\\u{202e}b\\u{1b}[31m\n\tc");
});

Deno.test("only a percentage gets a bar, and all other progress stays visible as text", () => {
  const cases = [
    [0, 0, null],
    [{ percent: 99.5 }, 99.5, null],
    [{ percent: 40, step: "resize" }, 40, '{"step":"resize"}'],
    [101, null, "101"],
    [{ percent: -1 }, null, '{"percent":-1}'],
    [{ percent: "40" }, null, '{"percent":"40"}'],
    ["page 3", null, "page 3"],
    [false, null, "false"],
  ];
  for (const [progress, percent, text] of cases) {
    assertEquals(progressParts(progress), { percent, text });
  }
});

Deno.test("a measured duration moves to the next unit when rounding reaches it", () => {
  assertEquals(
    [0, 0.153, 0.9996, 1.254, 59.7, 125, 3_599.7, 7_199].map(formatElapsed),
    ["0 ms", "153 ms", "1 s", "1.25 s", "1 min 0 s", "2 min 5 s", "1 h 0 min", "2 h 0 min"],
  );
});

Deno.test("the forms read durations and headers exactly, or refuse them", () => {
  const read = (text: string) => parseSeconds(text, "delay");
  assertEquals(["90", " 1.1h", "0.25s", "90d"].map(read), [90, 3_960, 0.25, 7_776_000]);
  for (const text of ["-1", "5ms", "soon", "1e3"]) assertThrows(() => read(text), Error, "delay");
  assertEquals([0, 0.5, 90, 7_200].map(formatSeconds), ["0s", "0.5s", "90s", "2h"]);
  assertEquals(parseHeaders("a: 1\r\n\nurl:http://x"), { a: "1", url: "http://x" });
  assertThrows(() => parseHeaders("no colon"), Error, "name: value");
});

const totals = (group: string, completed: number, failedAttempts = 0, groupAgeMs = 3_600_000) => ({
  group,
  topic: "mail",
  completed,
  failedAttempts,
  groupAgeMs,
});

Deno.test("after a restart, neither a group that loads late nor its outdated totals count as new jobs", () => {
  const activity = new JobActivity();
  const aged = (group, completed, minutes) => ({
    ...totals(group, completed),
    groupAgeMs: minutes * 60_000,
  });
  const measurements = [
    [],
    [aged("old", 75, 9), aged("new", 4, 0.5)],
    [aged("old", 142, 10)],
    [aged("old", 75, 11)],
    [aged("old", 143, 12)],
    [aged("old", 3, 0.5)],
  ];
  assertEquals(
    measurements.map((queues, minute) => activity.measure(queues, true, minute * 60_000).jobs),
    [undefined, { new: [4, 0] }, { old: [67, 0] }, undefined, { old: [1, 0] }, { old: [3, 0] }],
  );
});

Deno.test("the history counts each job once, across silent coordinators and recreated groups", () => {
  const activity = new JobActivity();
  assertEquals([
    activity.measure([totals("old", 1_000, 50)], false, 0),
    activity.measure([totals("old", 1_010, 51), totals("unseen", 700)], true, 60_000),
    activity.measure([totals("new", 4, 0, 1_000), totals("unseen", 700)], true, 120_000),
    activity.measure(
      [totals("old", 1_030, 51), totals("new", 4), totals("unseen", 2, 0, 1_000)],
      true,
      180_000,
    ),
  ], [
    { moreJobs: 2 },
    { jobs: { old: [10, 1] }, moreJobs: 1 },
    { jobs: { new: [4, 0] } },
    { jobs: { old: [20, 0], unseen: [2, 0] } },
  ]);
});

Deno.test("the history adds up the topics of a group, and a deleted topic adds nothing", () => {
  const activity = new JobActivity();
  const bulk = (completed: number) => ({ ...totals("senders", completed), topic: "bulk" });
  activity.measure([totals("senders", 100), bulk(50)], true);
  assertEquals(activity.measure([totals("senders", 101), bulk(52)], true).jobs, {
    senders: [3, 0],
  });
  assertEquals(activity.measure([totals("senders", 101)], true), {});
});

Deno.test("a record of many busy groups keeps the busiest and says that it omits others", () => {
  const activity = new JobActivity();
  activity.measure([], true, 0);
  const groups = Array.from({ length: 1_000 }, (_, at) => totals(`group-${at}`, at + 1, 0, 1_000));
  const { jobs = {}, moreJobs = 0 } = activity.measure(groups, true, 60_000);
  assertEquals([jobs["group-999"], Object.keys(jobs).length + moreJobs], [[1_000, 0], 1_000]);
  assert(JSON.stringify(jobs).length <= 400);
});

Deno.test("the chart joins the history and the page's samples, and leaves unknown minutes empty", () => {
  const minute = (at: number, more: object = {}) => ({ timeMs: at * 60_000, behind: {}, ...more });
  const moments = [
    minute(0),
    { timeMs: 30_000, said: ["fine", "an event between two measurements"] },
    minute(2, { rate: 1, jobs: { mail: [100, 10] } }),
    minute(3, { rate: 1, jobs: { other: [5, 0] } }),
    minute(4, { rate: 1, jobs: { other: [5, 0] }, moreJobs: 1 }),
    minute(5, { rate: 1, jobs: { mail: [7, 0] } }),
  ];
  const samples = [[290, 0], [300, 7], [310, 9]]
    .map(([seconds, completed]) => ({ atMs: seconds * 1_000, completed, failed: 0 }));
  const barsSince = (createdMs: number) => {
    const intervals = recordedIntervals(moments, {
      group: "mail",
      samples,
      activity: { createdMs },
    });
    return barsOf(intervals, { lengthMs: 360_000, stepMs: 60_000 }, 310_000)
      .map(({ isKnown, completed, failed }) => isKnown ? [completed, failed] : null);
  };
  assertEquals(barsSince(0), [[50, 5], [50, 5], [0, 0], null, [7, 0], [2, 0]]);
  assertEquals(barsSince(70_000).slice(0, 2), [[0, 0], [100, 10]]);
});

Deno.test("the chart's total is never 0 if jobs have completed between the last record and the first sample", () => {
  const moments = [0, 1, 2, 3].map((minute) => ({ timeMs: minute * 60_000, behind: {}, rate: 0 }));
  const activity = { createdMs: 0 };
  const caption = (...totals: [seconds: number, completed: number][]) => {
    const samples = totals.map(([at, completed]) => ({ atMs: at * 1_000, completed, failed: 0 }));
    const intervals = recordedIntervals(moments, { group: "mail", samples, activity });
    const bars = barsOf(intervals, { lengthMs: 180_000, stepMs: 60_000 }, samples.at(-1)!.atMs);
    return totalText(totalOf(bars, "completed", { samples, activity }), "job");
  };
  assertEquals(caption([200, 5], [202, 5]), "an unknown number of jobs");
  assertEquals(caption([200, 5], [202, 6]), "at least 1 job");
  assertEquals(caption([179, 5], [181, 7], [183, 7]), "at least 2 jobs");
  assertEquals(caption([179, 5], [181, 5], [183, 5]), "0 jobs");
  assertEquals(caption([200, 0], [202, 3]), "3 jobs");
  activity.createdMs = 180_000;
  assertEquals(caption([200, 5], [202, 5]), "5 jobs");
});

Deno.test("the chart draws whole jobs, and all of them, wherever an interval begins", () => {
  for (let fromMs = 0; fromMs < 60_000; fromMs += 7_500) {
    for (const count of [1, 2, 7]) {
      const interval = { fromMs, untilMs: fromMs + 120_000, completed: count, failed: count };
      const bars = barsOf([interval], { lengthMs: 180_000, stepMs: 60_000 }, 180_000);
      for (const heights of [bars.map((bar) => bar.completed), bars.map((bar) => bar.failed)]) {
        assert(heights.every(Number.isInteger), heights.join());
        assertEquals(heights.reduce((sum, height) => sum + height), count);
      }
    }
  }
});

Deno.test("the totals of all queues count the unfinished jobs of every state", () => {
  const queues = [
    queue(1, { ready: 1, unscanned: 2, delayed: 4, blocked: 0, suspended: 0 }),
    queue(1, { running: 1, delayed: 0, blocked: 5_000, suspended: 0 }),
  ];
  assertEquals(totalsOf(queues), "3 ready, 1 running, 4 delayed, 5,000 blocked, 0 dead");
});

Deno.test("500 schedules are searched and paged, and those with a problem come first", () => {
  const schedules = Array.from({ length: 500 }, (_, at) => (
    { name: `tenant-${at}`, topic: "t", cron: "0 3 * * *", problem: at === 300 ? "full" : null }
  ));
  const view = (text: string, start: number) => {
    const { shown, count, starts, next } = schedulePage(schedules, text, start);
    return [shown[0]?.name, shown.length, count, starts.length, next];
  };
  assertEquals(view("", 0), ["tenant-300", 20, 500, 1, 20]);
  assertEquals(view("", 480), ["tenant-480", 20, 500, 25, null]);
  assertEquals(view(" Tenant-49", 480), ["tenant-49", 11, 11, 1, null]);
  assertEquals(view("none", 0), [undefined, 0, 0, 1, null]);
});

Deno.test("the search box takes a text for an address only if it names a queue's topic", () => {
  assertEquals(["mail/0/7", "2030/1/31"].map((text) => conditionsOf({ text }, ["mail"])), [
    { address: "mail/0/7" },
    { text: "2030/1/31", ignore_spacing: true },
  ]);
});

Deno.test("a search reads past empty pages, keeps their gaps, and waits after a limited effort", async () => {
  const read = ({ after = 0 }) => ({
    jobs: after === 9 ? ["found"] : [],
    omissions: after < 2 ? [{ kind: "gap", message: "a gap" }] : [],
    searched_back_to: after,
    next: after === 10 ? null : after + 1,
  });
  const proceed = (found) => continueSearch(found, {}, read);
  const first = await proceed(NOTHING_FOUND);
  assertEquals([first.jobs, first.next], [[], 8]);
  const { jobs, omissions, next } = await proceed(first);
  assertEquals([jobs, omissions.length, next], [["found"], 1, null]);
});

Deno.test("running all found jobs again needs a condition, and excludes the jobs that end later", () => {
  const job = (group: string, time: string, hasEnded = true) => (
    { group, time, ended_at: hasEnded ? time : null, input: "kept" }
  );
  const [early, late] = ["2030-01-31T12:00:00.000Z", "2030-01-31T13:00:00.000Z"];
  const found = { jobs: [job("c", late, false), job("a", late), job("b", early), job("a", early)] };
  assertEquals(bulkRerunOf({ text: "42" }, found), {
    group: undefined,
    filter: { text: "42", until: late },
  });
  const byEnd = bulkRerunOf({ ended_since: early }, { ...found, startedMs: Date.parse(late) });
  assertEquals(byEnd.filter, { ended_since: early, ended_until: late, until: late });
  assertEquals(bulkRerunOf({ group: "a" }, found), null);
});

Deno.test("a ready job names what holds it up, and no limit that cannot apply to it", () => {
  const limits = { concurrency: 5, rate: null, perKey: { concurrency: 2, rate: null } };
  const reason = (one, isThrottled = false, key = "acme") =>
    waitReason({ state: "ready", key }, { ...one, activity: { isThrottled } }, limits);
  assertEquals(reason(queue(1, {}, true), true), "waits for the queue to be resumed");
  assertEquals(reason(queue(0)), "waits for a worker to connect");
  assertEquals(reason(queue(1), true), "waits for its key's limit of 2 at a time");
  assertEquals(reason(queue(1, { running: 5 })), "waits for the queue's limit of 5 at a time");
  assertEquals(reason(queue(1), true, null), "waits for a free worker");
});

Deno.test("a finding links to a view only if that view does what its command does", () => {
  const pathOf = (code, words) =>
    linkOfFinding({ code, command: `trilog ${words} --bootstrap a:1`, queue: {} }, { queues: [] })
      ?.path.join("/");
  assertEquals(pathOf("jobs_failing", "job list mail --state delayed"), "jobs/mail/delayed");
  assertEquals(pathOf("jobs_behind", "group describe mail"), "jobs/mail/settings");
  assertEquals(pathOf("dead_letters_refused", "group describe mail"), undefined);
  assertEquals(pathOf("results_evicted", "group set mail --keep-results DURATION"), undefined);
});

Deno.test("the topics of a history join their queue or event, and similar names stay apart", () => {
  const queues = [["a", "a"], ["a.history", "a.history"], ["paid.ship", "paid"]]
    .map(([id, topic]) => ({ id, topics: [topic] }));
  const topics = ["a", "a.history", "b.history", "paid", "paid.ship.history.logs"];
  assertEquals([...foldHistories(topics, String, queues).keys()], topics.slice(0, 4));
});

Deno.test("recent completions come from the records, or else from the results of completed jobs", () => {
  const counts = { completed: 900, cancelled: 2, expired: 0, lost: 0 };
  const mail = { group: "mail", counts, activity: { results: 61 }, samples: [], atMs: 2 };
  const moments = [0, 1].map((timeMs) => ({
    timeMs,
    behind: {},
    rate: 0,
    jobs: { mail: [70, 0] },
  }));
  assertEquals([recentCompletions([], mail), recentCompletions(moments, mail)], [59, 70]);
});

Deno.test("a queue that refuses retries does not stop the others, and its jobs are counted", async () => {
  const jobs = [..."aaaaabb"].map((group, at) => ({ group, address: `${group}/0/${at}` }));
  const change = (_verb, { group }) =>
    group === "a" ? Promise.reject(new Error("Refused")) : { count: 1 };
  const { message } = await assertRejects(() => retryEach(jobs, {}, change));
  assertEquals(message, "Refused. Retried 2 jobs. 5 jobs of a may still be dead.");
});

Deno.test("the search for the keys of results covers their period, and ends once it has them", async () => {
  const results = [2, 1].map((at) => ({ address: `a/0/${at}`, state: "done", ended_at: `T${at}` }));
  const pages = [3, 2, 1, 0].map((at) => ({ jobs: [{ address: `a/0/${at}`, key: at }], next: "" }));
  const keys = await keysOfResults("a", results, ({ state, since, until }) => {
    assertEquals([state, since, until], ["done", "T1", "T2"]);
    return pages.shift();
  });
  assertEquals([[...keys], pages.length], [[["a/0/2", 2], ["a/0/1", 1]], 1]);
});
