/** These tests check the `inspect` permission, which allows reading jobs but not changing them. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { jobLines } from "../../../lib/cli/job/job_view.ts";
import { describeWork, oldestAtMs } from "../../../lib/client/jobs/work_groups.ts";
import { metricsMethod } from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { SecuredCluster } from "./secured_cluster.ts";

/** Returns a web server's user, whose job `0` is dead and whose job `1` is ready. */
async function webServer(cluster: SecuredCluster) {
  const web = await cluster.addUser("web", "produce orders", "inspect orders");
  await web.client.enqueue("orders", "secret", { id: "first" });
  const worker = cluster.root.client.work("orders", { group: "mail", retries: 0 });
  await (await worker.next())!.reject({ error: "no such mailbox" });
  await worker.stop();
  await web.client.enqueue("orders", "secret", { id: "second" });
  return web;
}

Deno.test("a user with inspect reads the state and errors of jobs, but not their messages", () =>
  SecuredCluster.run(async (cluster) => {
    const web = await webServer(cluster);
    const jobs = web.client.jobs("mail");
    const { topics, counts } = await jobs.describe();
    assertEquals([topics, counts.dead, counts.ready], [["orders"], 1, 1]);
    const listed = (await jobs.list()).jobs;
    assertEquals(listed.map((job) => [job.state, job.value, job.isMessageHidden]), [
      ["dead", null, true],
      ["ready", null, true],
    ]);
    assertStringIncludes(jobLines(listed[0]).join(), "the message is hidden");
    const failed = await jobs.list({ error: "mailbox", onWarning: () => {} });
    assertEquals(failed.jobs.map(({ errors }) => errors[0].message), ["no such mailbox"]);
    assertEquals((await jobs.get({ id: "second" }))!.address, "orders/0/1");
    const described = (await describeWork(web.client, "mail"))!;
    assertEquals([described.lanes[0].open, await oldestAtMs(web.client, described)], [1, null]);

    const jobOverHttp = async () =>
      JSON.parse((await web.http("GET /groups/mail/jobs/orders/0/1")).body).job;
    const hidden = await jobOverHttp();
    assertEquals([hidden.state, hidden.message, hidden.message_hidden], ["ready", "", true]);
    await cluster.setGrant(web, "consume orders", true);
    const shown = await jobOverHttp();
    assertEquals([shown.message, shown.message_hidden], ["secret", undefined]);
  }));

Deno.test("a user with inspect can neither take nor change jobs, even if none matches", () =>
  SecuredCluster.run(async (cluster) => {
    const web = await webServer(cluster);
    const jobs = web.client.jobs("mail");
    const changes = [
      () => web.work("mail", ["orders"], { maxJobs: 1 }),
      () => jobs.cancel("orders/0/1"),
      () => jobs.cancel({ id: "second" }),
      () => jobs.cancel({ id: "unknown" }),
      () => jobs.cancel({ state: "ready" }, { freeId: true }),
      () => jobs.retry("orders/0/0"),
      () => jobs.retry({ state: "delayed" }),
      () => jobs.configure({ retries: 9 }),
      () => jobs.pause(),
      () => jobs.delete(),
    ];
    const before = await jobs.describe();
    for (const change of changes) {
      await rejectsWith("not_authorized", change, "web lacks the consume permission for orders");
    }
    const { settings, counts: { dead, ready } } = await jobs.describe();
    assertEquals([settings, dead, ready], [before.settings, 1, 1]);
  }));

Deno.test("inspect must cover every topic of a group, and applies to no keys", () =>
  SecuredCluster.run(async (cluster) => {
    const web = await webServer(cluster);
    await cluster.root.client.jobs("mail").configure({ topics: ["other"] });
    const refusal = "web lacks the inspect or consume permission for other";
    await rejectsWith("not_authorized", () => web.client.jobs("mail").list(), refusal);
    const grantKeys = () => cluster.setGrant(web, "inspect kv:app/*", true);
    await rejectsWith("invalid_argument", grantKeys, "inspect applies only to topics");
  }));

Deno.test("Kafka's ACLs list the other grants of a user with inspect", () =>
  SecuredCluster.run(async (cluster) => {
    await cluster.addUser("web", "produce orders", "inspect orders");
    const { errorCode, resources } = await (await cluster.root.kafka()).ask("DescribeAcls", 3, {
      ...{ resourceTypeFilter: 1, resourceNameFilter: null, patternTypeFilter: 1 },
      ...{ principalFilter: "User:web", hostFilter: null, operation: 1, permissionType: 1 },
    });
    const operations = resources.flatMap(({ acls }) => acls.map(({ operation }) => operation));
    const WRITE = 4;
    assertEquals([errorCode, operations], [0, [WRITE]]);
  }));

Deno.test("a user who may signal a job needs consume to end its wait early", () =>
  SecuredCluster.run(async (cluster) => {
    await cluster.root.client.jobs("mail").configure({ topics: ["orders"], steps: true });
    const web = await cluster.addUser("web", "produce orders", "inspect orders");
    const job = web.client.jobs("mail").job((await web.client.enqueue("orders", "1")).address);
    assertEquals(await job.signal("go"), true);
    await rejectsWith("not_authorized", () => job.signal("trilog-wake"));
    await cluster.setGrant(web, "consume orders", true);
    assertEquals(await job.signal("trilog-wake"), true);
  }));

Deno.test("the reason for a held job reaches only those who may inspect it", () =>
  SecuredCluster.run(async (cluster) => {
    const { root } = cluster;
    await root.client.enqueue("orders", "1");
    await root.client.jobs("mail").configure({ topics: ["orders"], workflow: true });
    const post = async (route, fields) =>
      JSON.parse((await root.http(`POST /topics/orders/groups/mail/${route}`, fields)).body);
    const { jobs: [{ job }] } = await post("take", { version: 1, wait_seconds: 5 });
    await post("step", { job, version: 1, name: "bill ann" });
    await post("release", { job, mismatch: true, error: "step bill ann", pause_seconds: 60 });
    const metricsOf = async ({ client }) =>
      JSON.stringify(
        await client.askServer(cluster.address, metricsMethod, { asker: "test" }, 5_000),
      );
    const stranger = await cluster.addUser("stranger", "inspect other");
    for (const text of [await metricsOf(stranger), (await stranger.http("GET /metrics")).body]) {
      assertEquals([/trilog_jobs_held\b/.test(text), text.includes("bill ann")], [true, false]);
    }
    assertStringIncludes(await metricsOf(root), "bill ann");
    const web = await cluster.addUser("web", "inspect orders");
    assertStringIncludes((await web.http("GET /groups/mail/versions")).body, "bill ann");
  }));

Deno.test("the state of a restarted job is its message, so inspect does not show it", () =>
  SecuredCluster.run(async (cluster) => {
    const { root } = cluster;
    await root.client.enqueue("orders", "1");
    await root.client.jobs("mail").configure({ topics: ["orders"], workflow: true });
    const post = async (route, fields) =>
      JSON.parse((await root.http(`POST /topics/orders/groups/mail/${route}`, fields)).body);
    const { jobs: [{ job }] } = await post("take", { version: 1, wait_seconds: 5 });
    await post("restart", { job, version: 1, state: "card-4242" });
    const web = await cluster.addUser("web", "inspect orders");
    const lifetime = async () => {
      const { restarts, state } = (await web.client.jobs("mail").job("orders/0/0").timeline())
        .lifetime;
      return { restarts, state };
    };
    assertEquals(await lifetime(), { restarts: 1, state: undefined });
    await cluster.setGrant(web, "consume orders", true);
    assertEquals(await lifetime(), { restarts: 1, state: "card-4242" });
  }));
