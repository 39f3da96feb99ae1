/** These tests check who may create and change the work group of an SQS queue. */

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { clientToken, clusterKeys } from "../../../lib/consensus/net/handshake/keys.ts";
import { secretKeyOf } from "../../../lib/protocol/access/secret_keys.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import { deleteWorkMethod, restoreJobsMethod } from "../../../lib/protocol/mod.ts";
import { jsonRequest, signed } from "../../gateways/sqs/requests.ts";
import { SecuredCluster } from "./secured_cluster.ts";

function createQueue(cluster, QueueName) {
  const key = clusterKeys(clientToken("")).peer;
  const secret = secretKeyOf(key, "root", cluster.broker.access.find("root"));
  const request = jsonRequest("CreateQueue", { QueueName });
  return cluster.api.handle(signed(request, "root", secret, cluster.program.clock.wallMs()));
}

Deno.test("CreateQueue refuses a foreign group and leaves no topic, and that group keeps working", () =>
  SecuredCluster.run(async (cluster) => {
    const lab = await cluster.addUser("lab", "consume orders");
    await lab.client.jobs("sqs.mail").configure({ topics: ["orders"] });
    await lab.join("sqs.news", "member", ["orders"]);
    for (const name of ["mail", "news"]) {
      const { status, body } = await createQueue(cluster, name);
      assertEquals(status, 400, body);
      assertStringIncludes(body, `group sqs.${name}`);
    }
    assertEquals(
      (await cluster.root.client.listTopics()).filter(({ name }) =>
        ["mail", "news"].includes(name)
      ),
      [],
    );
    await lab.client.jobs("sqs.orders").configure({ topics: ["orders"] });
    for (const group of ["sqs.mail", "sqs.orders"]) {
      assertEquals(await lab.client.jobs(group).delete(), true);
    }
    assertEquals((await createQueue(cluster, "mail")).status, 200);
  }));

Deno.test("only an administrator of a queue may change its group", () =>
  SecuredCluster.run(async (cluster) => {
    const reader = await cluster.addUser("reader", "consume *");
    assertEquals((await createQueue(cluster, "mail")).status, 200);
    const jobs = reader.client.jobs("sqs.mail");
    for (
      const change of [
        () => jobs.delete(),
        () => jobs.pause(),
        () => jobs.configure({ concurrency: 0 }),
        () => reader.work("sqs.mail", ["orders"]),
      ]
    ) await assertRejects(change, Error, "admin permission for mail");
    await reader.work("sqs.mail", ["mail"]);
    await cluster.root.client.jobs("sqs.mail").pause();
  }));

Deno.test("a restore cannot add another user's topic to the group of a queue", () =>
  SecuredCluster.run(async (cluster) => {
    const owner = await cluster.addUser("owner", "consume *", "admin orders");
    assertEquals((await createQueue(cluster, "mail")).status, 200);
    const table = { first: 0, finished: 0, lost: 0, jobs: [], totals: null };
    const page = { topic: "orders", partition: 0, ...table };
    const restore = (group) =>
      owner.callCoordinator(group, restoreJobsMethod, {
        group,
        settings: DEFAULT_WORK_SETTINGS,
        page,
      });
    await assertRejects(() => restore("sqs.mail"), Error, "admin permission for mail");
    await restore("sqs.news");
  }));

Deno.test("without the managers, a running worker continues in a group that may be a queue's, but no change passes", () =>
  SecuredCluster.run(async (cluster) => {
    const reader = await cluster.addUser("reader", "consume orders");
    await reader.work("sqs.mail", ["orders"], { sequence: 1 });
    cluster.broker.topics.latest = () =>
      Promise.reject(new TrilogError("unavailable", "Cannot reach the managers: test"));
    await reader.work("sqs.mail", ["orders"], { sequence: 2 });
    const deletion = () =>
      reader.callCoordinator("sqs.mail", deleteWorkMethod, { group: "sqs.mail" });
    await assertRejects(deletion, TrilogError, "managers");
  }));
