/** These tests check the thresholds and the wording of the findings about job queues. */

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { type Evidence, evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { explainJobs } from "../../../lib/monitor/explain/findings/job_findings.ts";
import {
  allJobReports,
  type JobReports,
  type QueueReport,
} from "../../../lib/monitor/explain/reports/job_reports.ts";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { cluster, manager } from "../../manager/status_fixture.ts";

const HEALTHY: QueueReport = {
  ...{ server: "b1", group: "g", topic: "logs", workers: 2, isPaused: false },
  ...{ ready: 0, delayed: 0, blocked: 0, running: 0, dead: 0, unscanned: 0 },
  completed: 0,
  ...{ failedAttempts: 0, lost: 0, fullPartitions: 0, oldestReadyMs: 0, stuckKeyMs: 0 },
  ...{ sinceDeathMs: Infinity, sinceLossMs: Infinity, sinceRequestMs: Infinity },
  ...{
    recentCompletions: 0,
    recentFailures: 0,
    recentSuspensions: 0,
    unsentLetters: 0,
    refusedLetters: 0,
    letterLagMs: 0,
  },
};

function evidence(jobs: Partial<JobReports>): Evidence {
  const managers = [manager("m1", { role: "leader" }), manager("m2"), manager("m3")];
  return evidenceOf(cluster({ managers }), {
    jobs: { queues: [], unclaimed: [], retention: [], ...jobs },
  });
}

function problems(jobs: Partial<JobReports>): string[] {
  return explainSubject("cluster", evidence(jobs)).filter(({ level }) => level !== "fine")
    .map(({ level, text }) => `${level}: ${text}`);
}

function problemsOf(queue: Partial<QueueReport>): string[] {
  return problems({ queues: [{ ...HEALTHY, ...queue }] });
}

Deno.test("an abandoned subscription is reported with the command that deletes it", () => {
  const abandoned = { ...HEALTHY, group: "logs.mail", ready: 3, oldestReadyMs: 60_000, workers: 0 };
  const { text, advice, command } = explainSubject("cluster", evidence({ queues: [abandoned] }))
    .find(({ code }) => code === "jobs_no_worker");
  assertEquals(text, "Subscription logs.mail has no worker, and 3 jobs wait in logs");
  assertEquals(advice.includes("the topic keeps every event for it"), true);
  assertEquals(command.startsWith("trilog group delete logs.mail"), true);
});

Deno.test("the queue of a library is not told to start a shell worker", () => {
  const commandFor = (group: string) => {
    const unattended = { ...HEALTHY, group, ready: 3, oldestReadyMs: 60_000, workers: 0 };
    return explainSubject("cluster", evidence({ queues: [unattended] }))
      .find(({ code }) => code === "jobs_no_worker").command;
  };
  assertStringIncludes(commandFor("logs"), "trilog job list logs");
  assertStringIncludes(commandFor("g"), "trilog work logs --group g");
});

Deno.test("the findings about a queue name neither a group nor its topic", () => {
  const queue = { ...HEALTHY, group: "logs", ready: 3, oldestReadyMs: 60_000, workers: 0 };
  const eviction = { server: "b1", group: "logs", evicted: 1, sinceEvictionMs: 5_000 };
  const queues = [{ ...queue, dead: 2, sinceDeathMs: 5_000 }];
  const evictions = [{ ...eviction, oldestResultMs: null, cause: "table" }];
  assertEquals(explainJobs(evidence({ queues, evictions })).map(({ text }) => text), [
    "Queue logs has no worker, and 3 jobs wait",
    "Queue logs has 2 dead jobs, and the newest died 5s ago",
    "Results of queue logs were evicted early, most recently 5s ago: the table of results was full",
  ]);
});

Deno.test("waiting jobs are a problem only if nothing will run them", () => {
  const waiting = { ready: 4_000, unscanned: 1_000, oldestReadyMs: 60_000, workers: 0 };
  assertEquals(problemsOf(waiting), [
    "trouble: Group g has no worker, and 5,000 jobs wait in logs",
  ]);
  assertEquals(problemsOf({ ...waiting, oldestReadyMs: 59_000 }), []);
  assertEquals(problemsOf({ ...waiting, running: 1 }), [], "a worker that has not reconnected");
  assertEquals(problemsOf({ ...waiting, workers: 1 }), []);
  assertEquals(problemsOf({ workers: 0, delayed: 9 }), []);
  assertEquals(problemsOf({ ...waiting, isPaused: true }), [
    "busy: Group g is paused, and 5,000 jobs wait in logs",
  ]);
  assertEquals(problemsOf({ ...waiting, workers: 1, oldestReadyMs: 300_000 }), [
    "busy: Group g is 5m 0s behind, and 5,000 jobs wait in logs",
  ]);
});

Deno.test("the advice for an SQS queue without a receiver does not take its messages", () => {
  const queue = { ...HEALTHY, group: "sqs.logs", ready: 3, oldestReadyMs: 60_000, workers: 0 };
  const [finding] = explainSubject("cluster", evidence({ queues: [queue] }))
    .filter(({ level }) => level !== "fine");
  assertEquals(finding.text, "SQS queue logs has no receiver, and 3 jobs wait in it");
  assertStringIncludes(finding.command ?? "", "trilog job list sqs.logs");
});

Deno.test("dead and lost jobs are reported for an hour", () => {
  assertEquals(problemsOf({ dead: 2, sinceDeathMs: 5_000 }), [
    "suspect: Group g has 2 dead jobs in logs, and the newest died 5s ago",
  ]);
  assertStringIncludes(
    problemsOf({ lost: 1, sinceLossMs: 0 })[0],
    "trouble: Group g has lost 1 job",
  );
  assertEquals(problemsOf({ dead: 2, lost: 1, sinceDeathMs: 3.6e6, sinceLossMs: 3.6e6 }), []);
});

Deno.test("after a salvage, retention is blamed for lost jobs only if the topic has a limit", () => {
  const adviceFor = (epoch, retention) => {
    const seen = evidence({ queues: [{ ...HEALTHY, lost: 1, sinceLossMs: 0 }], retention });
    const status = { ...seen.status, partitions: [{ topic: "logs", epoch }] };
    return explainJobs({ ...seen, status })[0].advice;
  };
  assertStringIncludes(adviceFor(2, []), "Add the jobs again");
  assertStringIncludes(adviceFor(2, [{ topic: "logs", ratio: 0 }]), "retention limits");
  assertStringIncludes(adviceFor(1, []), "retention limits");
});

Deno.test("a key is stuck only if its job is not simply waiting in a backlog", () => {
  const stuck = { blocked: 3, stuckKeyMs: 60_000 };
  assertEquals(problemsOf(stuck), [
    "suspect: A key of group g has been stuck for 1m 0s in logs, and 3 jobs are blocked",
  ]);
  assertEquals(problemsOf({ ...stuck, stuckKeyMs: 59_000 }), []);
  assertEquals(problemsOf({ ...stuck, ready: 9, oldestReadyMs: 60_000 }), []);
  assertEquals(problemsOf({ ...stuck, isPaused: true }), []);
});

Deno.test("a full table is a problem", () => {
  assertStringIncludes(
    problemsOf({ fullPartitions: 1 })[0],
    "trouble: Group g starts no new jobs",
  );
});

Deno.test("the partitions of a topic share one finding about a missing group or about retention", () => {
  const unclaimed = [10, 60_000].map((oldestMs) => ({ ...HEALTHY, messages: 3, oldestMs }))
    .map(({ server, topic, messages, oldestMs }) => ({ server, topic, messages, oldestMs }));
  assertEquals(problems({ unclaimed }), [
    "trouble: No queue or subscription reads the 6 jobs in logs, which keeps its messages until they are done",
  ]);
  assertEquals(problems({ unclaimed: unclaimed.slice(0, 1) }), []);
  const retention = [0.49, 0.5, 0.8].map((ratio) => ({
    ...HEALTHY,
    limit: "time" as const,
    ratio,
  }));
  const [finding, ...others] = explainSubject("cluster", evidence({ retention }));
  assertStringIncludes(finding.fact, "80% of the retention time");
  assertEquals(others, []);
  assertEquals(problems({ retention: retention.slice(0, 1) }), []);
});

Deno.test("a topic or a work group as the subject shows the counts of its own queues", () => {
  const found = evidence({
    queues: [
      { ...HEALTHY, ready: 1, oldestReadyMs: 2_000, delayed: 2, running: 3, failedAttempts: 4 },
      { ...HEALTHY, group: "h", topic: "mail", dead: 1, sinceDeathMs: 0 },
    ],
  });
  const [queue, ...others] = explainSubject("g", found);
  assertEquals([queue.level, others], ["fine", []]);
  assertEquals(
    queue.fact,
    "its coordinator, b1, counts 1 ready, 2 delayed, 3 running, 0 dead and 4 failed attempts; " +
      "the oldest ready job has waited 2s",
  );
  assertEquals(explainSubject("logs", found).slice(1), [queue]);
  assertEquals(explainSubject("h", found).map(({ level }) => level), ["suspect"]);
  assertThrows(() => explainSubject("nobody", found), Error, "no server, queue, topic, work group");
});

Deno.test("a queue that two coordinators report counts once", () => {
  const contacts = [2, 0].map((workers) => ({
    jobs: { queues: [{ ...HEALTHY, workers }], unclaimed: [], retention: [] },
  }));
  assertEquals(allJobReports([...contacts, {}]).queues, [HEALTHY]);
});

Deno.test("evicted results are one advance warning for a group, whichever of its topics is asked", () => {
  const report = { server: "b1", group: "g", evicted: 1_200, oldestResultMs: 240_000 };
  const evictions = [9_000, 5_000].map((sinceEvictionMs) => ({ ...report, sinceEvictionMs }));
  const queues = [HEALTHY, { ...HEALTHY, topic: "bulk" }, {
    ...HEALTHY,
    group: "h",
    topic: "mail",
  }];
  const known = evidence({ queues, evictions });
  const [first, warning, ...others] = explainSubject("cluster", known);
  assertEquals([first.code, warning.level, others], ["healthy", "warning", []]);
  assertStringIncludes(
    warning.text,
    "Results of group g were evicted early, most recently 5s",
  );
  assertStringIncludes(warning.fact, "1,200 results, and the oldest remaining result is 4m 0s old");
  const scopes = [{ topic: "bulk" }, { group: "g" }, { topic: "mail" }, { group: "h" }];
  assertEquals(scopes.map((scope) => explainJobs(known, scope).length), [1, 1, 0, 0]);
  assertEquals(explainSubject("g", known)[0].code, "healthy");
});

Deno.test("an eviction is blamed on the table only if its coordinator says so", () => {
  const report = { server: "b1", group: "g", evicted: 1, oldestResultMs: 0, sinceEvictionMs: 5 };
  const reasonOf = (cause?: string) =>
    problems({ queues: [HEALTHY], evictions: [{ ...report, cause }] })[0].split("ago: ")[1];
  assertEquals(["table", "disk", undefined].map(reasonOf), [
    "the table of results was full",
    "most disks were full then",
    "the table of results or most disks were full",
  ]);
});

Deno.test("the command for a failing queue lists the state in which its failed jobs are", () => {
  const commandFor = (counts: Partial<QueueReport>) =>
    explainSubject("cluster", evidence({ queues: [{ ...HEALTHY, recentFailures: 9, ...counts }] }))
      .find(({ code }) => code === "jobs_failing")?.command ?? "";
  assertStringIncludes(commandFor({ dead: 3 }), "job list g --state dead");
  assertStringIncludes(commandFor({ dead: 3, delayed: 1 }), "job list g --state delayed");
});
