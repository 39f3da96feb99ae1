/** This test uses the commands and the operators' routes on a workflow with versions. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { HELD_REASON, serverWithVersions } from "../versioned_jobs.ts";
import { processes } from "../../../tools/harness/harness.ts";

processes.test("the commands show versions and obstacles, and say what they leave out", async (harness) => {
  const { api, servers: { cluster } } = await serverWithVersions(harness);
  const words = (line) => line.split(" ");
  const text = (line) => cluster.runOk(words(line));
  const json = (line) => cluster.json(...words(line));

  const described = await text("group describe orders");
  assertMatch(described, /^begun and unfinished: 1 with version 0, 1 with version 1, 3 with/m);
  assertStringIncludes(described, `held: 1 job\n  orders/0/0: ${HELD_REASON}\nstopped: 1 job`);
  const { jobVersions: { neededVersion, ...counts } } = await json("group describe orders");
  const answer = await api.sendWithRetries("GET /groups/orders/versions");
  for (const [name, value] of Object.entries(counts)) assertEquals(answer[name], value);
  assertEquals([counts.held, counts.stopped, counts.postponed, neededVersion], [1, 1, 1, 3]);
  assertMatch(await text("job list orders"), /delayed \(held\).*\(stopped\).*\(postponed\)/s);
  assertStringIncludes(await text("job show orders orders/0/0"), `held:\n  ${HELD_REASON}`);
  assertEquals((await json("job show orders orders/0/5")).obstacle.kind, "postponed");
  assertMatch(
    await text("job show orders orders/0/1"),
    /version +2\nrestarts +1\nat end +1 message to removals\n.*last restart:\n +\{"month":2\}/s,
  );
  assertStringIncludes((await cluster.run(words("explain orders"))).stdout, "job.waive");

  for (const id of "aab") await text(`job signal orders orders/0/1 --name note --signal-id ${id}`);
  assertEquals((await json("job show orders orders/0/1")).timeline.signals.length, 2);

  const refused = await cluster.run(words("job retry orders orders/0/3"));
  assertEquals(refused.code, 1);
  assertMatch(
    refused.stderr,
    /Cannot retry job orders\/0\/3: its clean-up message .* was already sent/,
  );
  const { jobs, cleanedUp, warnings } = await json("job retry orders --state dead");
  assertEquals([jobs, cleanedUp, warnings.length], [0, 1, 1]);
  assertEquals((await json("group dead orders --revive")).cleanedUp, 1);
  const retried = await api.sendWithRetries("POST /groups/orders/jobs/retry", { state: "dead" });
  assertEquals([retried.count, retried.cleaned_up], [0, 1]);

  assertMatch(await text("job cancel orders orders/0/2"), /^marked 1 job as cancelling/);
  assertMatch(await text("job show orders orders/0/2"), /^cancel +pending/m);
  assertEquals(await text("job cancel orders orders/0/2 --force"), "cancelled 1 job\n");

  const worker = harness.start(
    ...words(`work orders --group orders --bootstrap ${cluster.bootstrap} -- true`),
  );
  await worker.line("stderr", /have begun their steps, which this worker cannot replay/);
  assertEquals((await json("job show orders orders/0/5")).obstacle.kind, "postponed");
});
