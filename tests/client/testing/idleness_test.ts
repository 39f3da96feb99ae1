/** This test checks the states that a real server passes too quickly for a test to rely on. */

import { assertEquals } from "@std/assert";
import { activitiesOf } from "../../../lib/client/testing/idleness.ts";

const jobs = (state, count) => `trilog_jobs{group="q",topic="q",state="${state}"} ${count}\n`;
const QUIET = jobs("ready", 0);

Deno.test("a queue is not idle while a job is in transit, or while its metrics are missing", async () => {
  const counts = { ready: 0, unscanned: 0 };
  const groups = () => Promise.resolve([{ group: "q", topics: ["q"], workers: 1, counts }]);
  const activities = (...scrapes) =>
    activitiesOf({ groups, metrics: () => Promise.resolve(scrapes.pop()) });
  const twice = (metrics) => activities(metrics, metrics);
  assertEquals(await twice(QUIET + jobs("blocked", 1) + jobs("delayed", 1)), []);
  assertEquals(await twice(QUIET + jobs("blocked", 1)), ["q has 1 ready job"]);
  for (const name of ["outbox_bytes", "unsent_dead_letters"]) {
    const metrics = `${QUIET}trilog_jobs_${name}{group="q"} 1\n`;
    assertEquals(await twice(metrics), ["q has unsent messages"]);
  }
  assertEquals(await activities(jobs("suspended", 1), jobs("suspended", 2)), [
    "q is still changing",
  ]);
  assertEquals(await twice(`${QUIET}trilog_jobs_history_lag_seconds{group="q"} 0.1\n`), [
    "q has jobs that are not in its history yet",
  ]);
  assertEquals(await twice(""), ["q is still changing"]);
});
