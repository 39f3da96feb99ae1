/**
 * These tests check requests of users whose password or permissions are changing, and which a
 * gateway or a manager therefore checks against an outdated account.
 */

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { sleep } from "../../../lib/base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../../lib/base/errors.ts";
import { Client } from "../../../lib/client/client.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { clientToken } from "../../../lib/consensus/net/handshake/keys.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { callMethod } from "../../../lib/protocol/calls.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { ClusterApi } from "../../../lib/server/cluster_api.ts";
import { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { RawKafkaClient } from "../../gateways/kafka/client.ts";
import { DEADLINE_MS, SecuredCluster } from "./secured_cluster.ts";

const outcomeOf = (promise: Promise<unknown>) =>
  promise.then(() => "done", (thrown) => toTrilogError(thrown).code);

const upsertionOf = (name: string) => {
  const [salt, saltedPassword] = [new Uint8Array(16), new Uint8Array(32)];
  return { name, mechanism: 1, iterations: 4_096, salt, saltedPassword };
};

Deno.test("the managers refuse an old password that a gateway still accepts", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { deployment, program: { clock } } = cluster;
  const [{ address, broker }] = deployment.brokers;
  const { access, process, client: { managers } } = broker!;
  const options = { ...process.options, token: clientToken(""), openToClients: true };
  const api = new ClusterApi({
    process: Object.create(process, { options: { value: options } }),
    ...{ access, managers: [deployment.managers[0].address], hostNames: [], operations: true },
  });
  const createTopic = async (name: string) => {
    const headers = { authorization: `Basic ${btoa("root:old")}` };
    const request = { from: "127.0.0.1:1", method: "POST", path: "/topics", query: `name=${name}` };
    const { signal } = new AbortController();
    return (await api.handle({ ...request, headers, body: new Uint8Array(), signal })).status;
  };
  const passwordOf = (password: string) => {
    const verifiers = verifiersOf(password, () => new Uint8Array(16), MIN_ITERATIONS);
    return { requestId: password, user: "root", verifiers };
  };
  await cluster.settle((async () => {
    const grants = [{ right: "admin", topics: "*" }] as const;
    await managers.request(protocol.addUserMethod, { ...passwordOf("old"), grants }, DEADLINE_MS);
    await sleep(clock, 500);
    access.setUsers = () => {};
    await managers.request(protocol.setPasswordMethod, passwordOf("new"), DEADLINE_MS);

    assertEquals(await createTopic("t"), 401);
    const local = new ClientProcess(deployment, "127.0.0.1", cluster.random.fork());
    const kafka = await RawKafkaClient.connect(address, local.sockets);
    assertEquals(await kafka.logIn("root", "old"), kafkaError.none);
    const request = { deletions: [], upsertions: [upsertionOf("root")] };
    const { results } = await kafka.ask("AlterUserScramCredentials", 0, request);
    assertEquals(results[0].errorCode, kafkaError.clusterAuthorizationFailed);
  })());
  assertEquals(deployment.metadata!.users.get("root")!.verifiers, passwordOf("new").verifiers);
});

Deno.test("a broker that is cut off from the managers gets a new password from another broker", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 2 });
  const { deployment, program: { clock } } = cluster;
  const [cutOff, other] = deployment.brokers;
  const { managers } = other.broker!.client;
  const passwordOf = (password: string) => {
    const verifiers = verifiersOf(password, () => new Uint8Array(16), MIN_ITERATIONS);
    return { requestId: password, user: "root", verifiers };
  };
  await cluster.settle((async () => {
    const grants = [{ right: "admin", topics: "*" }] as const;
    await managers.request(protocol.addUserMethod, { ...passwordOf("old"), grants }, DEADLINE_MS);
    await sleep(clock, 2_000);
    const { access } = cutOff.broker!;
    const [oldVersion, oldUsers] = [access.version, access.list()];
    deployment.links.isolate(cutOff.name, [deployment.managers[0].name]);
    await managers.request(protocol.setPasswordMethod, passwordOf("new"), DEADLINE_MS);
    await sleep(clock, 1_000);
    access.setUsers(oldVersion, oldUsers);
    const local = new ClientProcess(deployment, "127.0.0.1", cluster.random.fork());
    const logIn = async (password: string) =>
      (await RawKafkaClient.connect(cutOff.address, local.sockets)).logIn("root", password);
    assertEquals(await logIn("new"), kafkaError.none);
    assertEquals(await logIn("old"), kafkaError.saslAuthenticationFailed);
  })());
});

Deno.test("a manager that restarts while it is cut off gets a new password again", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 3, brokers: 1 });
  const { deployment } = cluster;
  const { client: { managers }, access } = deployment.brokers[0].broker!;
  const change = (method: protocol.Method<unknown, unknown>, password: string) => {
    const verifiers = verifiersOf(password, () => new Uint8Array(16), MIN_ITERATIONS);
    const grants = [{ right: "admin", topics: "*" }];
    const request = { requestId: password, user: "root", verifiers, grants };
    return cluster.settle(managers.request(method, request, DEADLINE_MS));
  };
  await change(protocol.addUserMethod, "old");
  await cluster.run(2_000);
  const [cutOff, ...others] = deployment.managers;
  deployment.links.isolate(cutOff.name, others.map(({ name }) => name));
  await cluster.run(2_000);
  await change(protocol.setPasswordMethod, "new");
  await cluster.run(15_000);
  const versionAtManager = async () => {
    const { caller } = deployment.brokers[0].broker!.process;
    const question = { version: 0, users: null };
    const method = protocol.offerUsersToManagerMethod;
    return (await cluster.settle(callMethod(caller, cutOff.address, method, question, 2_000)))
      .version;
  };
  assertEquals(await versionAtManager(), access.version);
  cutOff.stop("kill");
  cutOff.start();
  await cluster.run(9_000);
  assertEquals(await versionAtManager(), access.version);
});

Deno.test("a user who may only produce adds a job although an attempt to create its queue is lost", () =>
  SecuredCluster.run(async (cluster) => {
    const { client } = await cluster.addUser("shop", "produce orders");
    const { caller } = client.managers;
    const call = caller.call.bind(caller);
    let losses = 0;
    caller.call = (address, method, ...rest) =>
      method === protocol.configureWorkMethod.name && losses++ === 0
        ? Promise.reject(new TrilogError("connection_closed", "Cannot call it: it has crashed"))
        : call(address, method, ...rest);
    await client.queue("orders").add({});
    assertEquals([losses, await cluster.root.client.offset("orders", 0, "latest")], [2, 1]);
  }));

Deno.test("a Kafka administrator changes its own password and those of others in one request", () =>
  SecuredCluster.run(async (cluster) => {
    const kafka = await (await cluster.addUser("admin", "admin *")).kafka();
    const request = { deletions: [], upsertions: ["a", "admin", "b"].map(upsertionOf) };
    const { results } = await kafka.ask("AlterUserScramCredentials", 0, request);
    assertEquals(results.map(({ user, errorCode }) => `${user} ${errorCode}`), [
      "a 0",
      "admin 0",
      "b 0",
    ]);
  }));

for (const change of ["change password", "revoke", "remove"]) {
  Deno.test(`no operation of a user follows "${change}" in the log`, () =>
    SecuredCluster.run(async (cluster) => {
      const outcomes = new Set<string>();
      for (let delayMs = -3; delayMs <= 6; delayMs += 1) {
        const user = await cluster.addUser(cluster.newName(), "admin *");
        await user.ask(protocol.whoamiMethod, { consistency: "linearizable" });
        const verifiers = cluster.verifiers("accomplice");
        const added = { requestId: cluster.newName(), user: cluster.newName(), verifiers };
        const [outcome] = await Promise.all([
          cluster.sleep(3 + delayMs).then(() =>
            outcomeOf(user.ask(protocol.addUserMethod, { ...added, grants: [] }))
          ),
          cluster.sleep(3).then(() =>
            change === "change password"
              ? cluster.changePassword(user)
              : change === "revoke"
              ? cluster.setGrant(user, "admin *", false)
              : cluster.removeUser(user)
          ),
        ]);
        outcomes.add(outcome);
        const done = (await auditOf(cluster)).filter(({ outcome }) => outcome === "done");
        assert(done.at(-1)!.act.startsWith(change), `after ${delayMs} ms`);
      }
      assert(outcomes.has("done") && outcomes.size > 1, "the delays span the change");
    }));
}

Deno.test("no choice of request ids keeps the deletion of a group out of the audit log", () =>
  SecuredCluster.run(async (cluster) => {
    const user = await cluster.addUser("user", "consume orders");
    const request = <Request>(method: protocol.Method<Request, unknown>, fields: Request) =>
      outcomeOf(user.client.managers.request(method, fields, DEADLINE_MS));
    const remove = (group: string) =>
      request(protocol.deleteGroupMethod, { requestId: "same", group });
    // After `no_such_group`, the same id would be refused as a delayed copy, and delete nothing.
    await user.join("a", "member", ["orders"]);
    assertEquals(await remove("a"), "group_not_empty");
    assertEquals(
      await request(protocol.leaveGroupMethod, { group: "a", member: "member" }),
      "done",
    );
    for (const group of ["a", "b"]) {
      await cluster.administer(protocol.reserveGenerationMethod, { group, topic: "orders" });
      assertEquals([await remove(group), await remove(group)], ["done", "done"]);
    }
    const entries = (await auditOf(cluster)).filter(({ who }) => who === "user");
    assertEquals(entries.map(({ act, outcome }) => `${act}: ${outcome}`), [
      "delete group a: group_not_empty",
      "delete group a: done",
      "delete group b: done",
    ]);
  }));

async function auditOf(cluster: SecuredCluster) {
  return (await cluster.root.ask(protocol.auditMethod, { consistency: "linearizable" })).entries;
}

Deno.test("the option token may be the whole text of a token file", () =>
  SecuredCluster.run(async ({ address, program: { clock, random, sockets } }) => {
    const outcomeWith = async (token) => {
      const client = Client.unconnected({ bootstrap: [address], clock, random, sockets, token });
      const outcome = await outcomeOf(client.createTopic(`t${token.length}`));
      client.close();
      return outcome;
    };
    for (const [before, after] of [["", ""], ["", "\n"], ["\uFEFF", "\r\n"]]) {
      const text = before + clientToken("") + after;
      assertEquals(await outcomeWith(text), "done");
      assertEquals(await outcomeWith(Buffer.from(`${text}    `)), "done");
    }
    assertEquals(await outcomeWith("wrong\n"), "unauthorized");
  }));
