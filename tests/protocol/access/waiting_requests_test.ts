/**
 * These tests check streams and long-poll requests across a revoke, a removal of the user, and a
 * change of password. None of them may deliver a message that was produced afterwards.
 */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { displayText } from "../../../lib/base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../../lib/base/errors.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { fetchRequest } from "../../gateways/kafka/client.ts";
import { urlOf } from "../../gateways/sqs/requests.ts";
import { SecuredCluster, type UserSession } from "./secured_cluster.ts";
import { shareFetchOf } from "./table/kafka.ts";
import { asRoot, redriveTo, send } from "./table/sqs.ts";

const SECRET = "a secret";
const maxWaitMs = 3_000;

/** The readers under test. Each waits for a message of a topic and returns what it has received. */
const READERS: Record<string, (user: UserSession, topic: string) => Promise<unknown>> = {
  "native fetch": (user, topic) =>
    user.ask(protocol.fetchMethod, {
      ...user.cluster.partition(topic),
      ...{ offset: 0, maxBytes: 1_000, minBytes: 1, maxWaitMs, isolation: "committed" },
    }),
  "native work": (user, topic) => user.work(topic, [topic], { sequence: 1, maxJobs: 1, maxWaitMs }),
  "HTTP take": (user, topic) =>
    user.http(`POST /topics/${topic}/groups/${topic}/take`, { wait_seconds: maxWaitMs / 1_000 }),
  async "HTTP stream"(user, topic) {
    const { parts } = await user.http(`GET /topics/${topic}/stream`);
    for await (const part of parts!) return part;
    return null;
  },
  "Kafka Fetch": async (user, topic) =>
    (await user.kafka()).ask("Fetch", 11, fetchRequest(0, { topic, maxWaitMs })),
  async "Kafka ShareFetch"(user, topic) {
    const request = { ...await shareFetchOf(user, topic, topic), maxWaitMs };
    return (await user.kafka()).ask("ShareFetch", 1, request);
  },
};

const CHANGES: Record<string, (cluster: SecuredCluster, user: UserSession) => Promise<unknown>> = {
  "a revoke": (cluster, user) => cluster.setGrant(user, "consume *", false),
  "a removal": (cluster, user) => cluster.removeUser(user),
  "a new password": (cluster, user) => cluster.changePassword(user),
  async "a new user of the same name"(cluster, user) {
    await cluster.removeUser(user);
    await cluster.addUser(user.name, "consume *");
  },
  "a new password for SCRAM-SHA-512 only"(cluster, { name: user }) {
    const verifiers = {
      ...cluster.broker.access.find(user)!,
      "sha-512": cluster.verifiers("new")["sha-512"],
    };
    return cluster.administer(protocol.setPasswordMethod, { user, verifiers });
  },
};

function textOf(value: unknown): string {
  return JSON.stringify(value, (_, one) => one instanceof Uint8Array ? displayText(one) : one);
}

Deno.test("requests that wait and streams deliver nothing after a change of their user", () =>
  SecuredCluster.run(async (cluster) => {
    const changes: typeof CHANGES = { "no change": () => Promise.resolve(), ...CHANGES };
    const delivered: string[] = [];
    for (const [reader, read] of Object.entries(READERS)) {
      for (const [name, change] of Object.entries(changes)) {
        const topic = cluster.newName();
        await cluster.createTopic(topic);
        const user = await cluster.addUser(cluster.newName(), "consume *");
        const received = read(user, topic).then(textOf, (thrown) => toTrilogError(thrown).message);
        await cluster.sleep(300);
        await change(cluster, user);
        await cluster.produce(topic, SECRET);
        if ((await received).includes(SECRET)) delivered.push(`${reader} after ${name}`);
        else {
          // The job that was withheld is available to other workers at once, with all its attempts.
          const request = { sequence: 1, maxJobs: 1, maxWaitMs: 1_000 };
          const { jobs } = await cluster.root.work(topic, [topic], request);
          assertEquals(jobs.map(({ attempt }) => attempt), [1], `${reader} after ${name}`);
        }
        await cluster.administer(protocol.deleteTopicMethod, { name: topic });
      }
    }
    assertEquals(delivered, Object.keys(READERS).map((reader) => `${reader} after no change`));
  }));

Deno.test("a quiet stream ends soon after a revoke, with an event that says why", () =>
  SecuredCluster.run(async (cluster) => {
    const user = await cluster.addUser("eve", "consume orders");
    const { parts } = await user.http("GET /topics/orders/stream");
    await cluster.setGrant(user, "consume orders", false);
    const revokedMs = cluster.time.nowMs;
    const [event, ...more] = await Array.fromAsync(parts!);
    assertStringIncludes(event, 'event: failure\ndata: {"code":"not_authorized"');
    assertEquals(more, []);
    assert(cluster.time.nowMs - revokedMs < 2_000);
  }));

Deno.test("a long-polling heartbeat does not return a new assignment to a member whose permission was revoked", () =>
  SecuredCluster.run(async (cluster) => {
    const user = await cluster.addUser("eve", "consume orders");
    await user.join("billing", "m", ["orders"]);
    const beat = { group: "billing", member: "m", instance: null, released: [] };
    const ask = (generation: number, maxWaitMs: number) =>
      user.ask(protocol.groupHeartbeatMethod, { ...beat, generation, maxWaitMs });
    const waiting = ask((await ask(0, 0)).generation, maxWaitMs);
    const refused = assertRejects(() => waiting, TrilogError, "eve lacks the consume permission");
    await cluster.sleep(300);
    await cluster.setGrant(user, "consume orders", false);
    await refused;
  }));

Deno.test("the long polls of SQS end after a change of their user, and use up no receive", () =>
  SecuredCluster.run(async (cluster) => {
    const { root } = cluster;
    await asRoot(root, "CreateQueue", { QueueName: "failed" });
    await asRoot(root, "CreateQueue", { QueueName: "inbox", Attributes: redriveTo("failed", 1) });
    const QueueUrl = urlOf("inbox");
    for (const [name, change] of Object.entries(CHANGES)) {
      const user = await cluster.addUser(cluster.newName(), "consume *");
      const poll = () => send(user, "ReceiveMessage", { QueueUrl, WaitTimeSeconds: 20 });
      // The first poll waits at the coordinator, and the second one in the server.
      const polls = [poll(), cluster.sleep(1_500).then(poll)];
      await cluster.sleep(2_000);
      await change(cluster, user);
      await cluster.sleep(1_000);
      await asRoot(root, "SendMessage", { QueueUrl, MessageBody: SECRET });
      const statuses = (await Promise.all(polls)).map(({ status }) => status);
      const { Messages } = await asRoot(root, "ReceiveMessage", { QueueUrl, WaitTimeSeconds: 1 });
      assertEquals([statuses, Messages?.length], [[403, 403], 1], name);
      await asRoot(root, "DeleteMessage", { QueueUrl, ReceiptHandle: Messages[0].ReceiptHandle });
    }
  }));

Deno.test("a share consumer that loses one of its topics does not keep that topic's messages", () =>
  SecuredCluster.run(async (cluster) => {
    const user = await cluster.addUser("eve", "consume orders", "consume other");
    await cluster.root.client.jobs("mail").configure({ topics: ["orders", "other"] });
    await cluster.produce("orders", SECRET);
    const first = { ...await shareFetchOf(user, "mail", "orders"), maxWaitMs };
    first.topics.push(...(await shareFetchOf(user, "mail", "other")).topics);
    const kafka = await user.kafka();
    assertStringIncludes(textOf(await kafka.ask("ShareFetch", 1, first)), SECRET);
    await cluster.setGrant(user, "consume orders", false);
    for (let shareSessionEpoch = 1; shareSessionEpoch < 25; shareSessionEpoch += 1) {
      await kafka.ask("ShareFetch", 1, { ...first, shareSessionEpoch, topics: [] });
    }
    const { running, ready } = (await cluster.root.client.jobs("mail").describe()).counts;
    assertEquals({ running, ready }, { running: 0, ready: 1 });
  }));

Deno.test("a waiting ShareFetch and a waiting worker end soon after a revoke or a removal", () =>
  SecuredCluster.run(async (cluster) => {
    for (const name of ["a revoke", "a removal"]) {
      const user = await cluster.addUser(cluster.newName(), "consume *");
      const request = { ...await shareFetchOf(user, "mail", "orders"), maxWaitMs: 20_000 };
      const waiting = Promise.allSettled([
        (await user.kafka()).ask("ShareFetch", 1, request),
        user.work("mail", ["orders"], { sequence: 1, maxJobs: 1, maxWaitMs: 20_000 }),
      ]);
      await cluster.sleep(1_000);
      await CHANGES[name](cluster, user);
      const changedMs = cluster.time.nowMs;
      await waiting;
      assert(cluster.time.nowMs - changedMs < 2_000, name);
    }
  }));
