/** These tests check that the user of a queue reads "queue", and the user of a stream does not. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { TrilogError } from "../../../../lib/base/errors.ts";
import { queueError } from "../../../../lib/client/queues/queue_errors.ts";
import { SecuredCluster } from "../../../protocol/access/secured_cluster.ts";
import { run } from "./command_line.ts";
import { failure, smallScenario } from "./scenario.ts";
import { sentence } from "../../../../lib/base/text/sentence.ts";
import { partitionNoun } from "../../../../lib/protocol/nouns.ts";

function assertNamesQueue(text: string, name = "mail"): void {
  assertStringIncludes(text.toLowerCase(), `queue ${name}`);
  assert(!new RegExp(`(group|topic) ${name}|the group`, "i").test(text), text);
}

async function failsAsQueue(call: Promise<unknown>, code: string, name?: string) {
  assertNamesQueue((await failure(call, code)).message, name);
}

Deno.test("the refusals of a queue and of its jobs name the queue", () =>
  smallScenario(async ({ client }) => {
    const queue = client.queue("mail");
    await queue.add(1);
    const [missing, large] = [queue.job({ id: "x" }), "x".repeat(2e6)];
    await failsAsQueue(queue.add(large), "message_too_large");
    await failsAsQueue(queue.addMany([{ data: 1 }, { data: large }]), "message_too_large");
    for (const method of ["status", "result", "timeline", "history"]) {
      await failsAsQueue(missing[method](), "no_such_job");
    }
    await failsAsQueue(missing.watch().next(), "no_such_job");
    await failsAsQueue(queue.rerun({ id: "x" }), "no_such_job");
    await failsAsQueue(queue.configure({ outcomes: "mail" }), "invalid_argument");
    await failsAsQueue(queue.schedules.runNow("x"), "no_such_schedule");
    await failsAsQueue(client.queue("none").job({ id: "x" }).status(), "no_such_job", "none");

    const receipt = client.event("paid").subscription("receipt");
    await receipt.create();
    await failure(receipt.job({ id: "x" }).status(), "no_such_job", "subscription paid.receipt");
    await failure(client.jobs("mail").job({ id: "x" }).status(), "no_such_job", "group mail");
    await failure(client.enqueue("mail", large), "message_too_large", "message to mail/0");
  }));

Deno.test("a full disk, a lack of memory and an outage name the queue", () =>
  smallScenario(async ({ world, client }) => {
    const { deployment } = world.cluster;
    const queue = client.queue("mail");
    const added = await queue.add(1);
    const { space } = deployment.brokers[0].broker.servedReplica("mail", 0);
    for (const [refusal, code] of [["disk_full", "disk_full"], ["overloaded", "unavailable"]]) {
      space.refusal = () => new TrilogError(refusal, "Cannot append: there is no room");
      await failsAsQueue(queue.add(1, { id: refusal }), code);
    }
    deployment.crash(deployment.brokers[0], "kill", 600_000);
    const calls = [queue.add(1, { id: "a" }), queue.counts(), queue.pause(), added.status()];
    await Promise.all(calls.map(async (call) => {
      assertNamesQueue((await assertRejects(() => call, TrilogError)).message);
    }));
  }));

Deno.test("a missing permission names the queue, and the HTTP API does so in other refusals", () =>
  SecuredCluster.run(async (cluster) => {
    await cluster.root.client.queue("mail").add(1);
    const { client } = await cluster.addUser("ann", "produce none");
    const queue = client.queue("mail");
    await failsAsQueue(queue.add(1), "not_authorized");
    await failsAsQueue(queue.counts(), "not_authorized");
    await failsAsQueue(queue.delete(), "not_authorized");
    await failsAsQueue(queue.process(() => {}).finished, "not_authorized");
    await failsAsQueue(client.queue("none").add(1), "no_such_topic", "none");

    const messageOf = async (route: string, parameters = {}) =>
      JSON.parse((await cluster.root.http(route, parameters)).body).message;
    assertNamesQueue(await messageOf("GET /groups/mail/job", { id: "x" }));
    assertNamesQueue(await messageOf("GET /topics/mail/schedules/x"));
    assertStringIncludes(await messageOf("GET /topics/orders/schedules/x"), "topic orders");
  }));

Deno.test("commands say queue for a queue, and group or topic for a stream", () =>
  smallScenario(async ({ world, client }) => {
    await client.queue("mail", { history: false }).add(1);
    await client.createTopic("logs");
    await client.jobs("readers").configure({ topics: ["logs"] });
    const lines = [
      "group set GROUP --retries 3",
      "group pause GROUP",
      "group describe GROUP",
      "job show GROUP --id x",
      "job logs GROUP --id x",
      "job retry GROUP --id x",
      "schedule list TOPIC",
      "schedule set TOPIC nightly --cron @daily",
      "schedule show TOPIC none",
      "schedule delete TOPIC nightly",
    ];
    assertStringIncludes(await run(world, "group set mail --keep-dead 1h"), "has no effect until");
    for (const line of lines) {
      assertNamesQueue(await run(world, line.replace(/GROUP|TOPIC/, "mail")));
      const ofStream = await run(world, line.replace("GROUP", "readers").replace("TOPIC", "logs"));
      assertStringIncludes(ofStream, line.includes("GROUP") ? "group readers" : "topic logs");
    }
    assertStringIncludes(await run(world, "job list none"), "queue or work group none");
  }));

Deno.test("warnings, and the errors of an event, use the names that the program has declared", () =>
  smallScenario(async ({ world, client }) => {
    const queue = client.queue("mail", { debounce: { quietMs: 0 }, retries: 0 });
    const worker = queue.process(() => Promise.reject(new Error()), { onError: () => {} });
    for (const line of ["job retry mail --state dead", "group dead mail --revive"]) {
      await failure((await queue.add(1, { key: line })).result(), "job_failed");
      assertStringIncludes(await run(world, line), "warning: Queue mail is debounced");
    }
    await worker.stop();
    const paid = client.event("paid");
    await paid.subscription("receipt").create();
    await failure(paid.publish("x".repeat(2e6)), "message_too_large", "Cannot publish event paid");
    assertStringIncludes(await run(world, "group pause paid"), "instead: paid.receipt");
  }));

Deno.test("a reworded error keeps its fields, and the original stays as it is", () => {
  const details = { leader: "b1", retryable: false, answered: true, cause: new Error() };
  const message = sentence`Cannot use ${partitionNoun("mail/0")}: it has no leader`;
  const original = new TrilogError("unavailable", message, details);
  const reworded = queueError("queue", "mail", original);
  assertEquals(reworded.message, "Cannot use queue mail: it has no leader");
  assertEquals([{ ...reworded }, reworded.cause], [{ ...original }, original.cause]);
  assertEquals(original.message, "Cannot use mail/0: it has no leader");
});
