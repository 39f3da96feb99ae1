/** This test connects Kafka clients with `SASL_SSL` to a cluster that uses TLS and a token. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { type Harness, processes } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { withoutDuplicates } from "./client.ts";
import { kafkaClients } from "./present.ts";

/**
 * Starts a cluster as described in docs/security.md, and creates the files that its clients need.
 */
async function secured(harness: Harness) {
  const directory = harness.temporaryDirectory();
  const [tls, token, clientToken] = ["tls", "token", "client-token"]
    .map((name) => join(directory, name));
  const made = (...args: string[]) => harness.runOk(args);
  await made("tls", "init", tls, "127.0.0.1");
  Deno.writeTextFileSync(token, await made("token", "create"), { mode: 0o600 });
  const password = await made("token", "client", "--token-file", token);
  Deno.writeTextFileSync(clientToken, password, { mode: 0o600 });
  const ca = join(tls, "ca.pem");
  const pair = ["--tls-cert", join(tls, "127.0.0.1.pem"), "--tls-key", join(tls, "127.0.0.1.key")];
  const flags = ["--token-file", token, "--tls-ca", ca, ...pair];
  const clientFlags = ["--token-file", clientToken, "--tls-ca", ca];
  const shape = {
    managers: 1,
    managerFlags: [...flags, "--no-start-closed"],
    brokerFlags: flags,
    clientFlags,
  };
  const cluster = await QueueCluster.started(harness, shape);
  return { cluster, ca, clientToken, password: password.trim() };
}

processes.test("Kafka clients log in over TLS with the token for clients, and so does mirror", async (harness) => {
  const { cluster, ca, clientToken, password } = await secured(harness);
  const servers = cluster.brokerAddresses;
  const login = { ca, user: "token", password };
  for (const [topic, client] of await kafkaClients(harness, { servers, login })) {
    const load = { topic, codec: "none", first: 0, count: 100, pauseMs: 0 };
    assertEquals(await client.produce(load), "failed 0", topic);
    assertEquals(withoutDuplicates(client, await client.since(topic, 0)).length, 100, topic);
  }

  const source = await QueueCluster.oneServer(harness);
  await source.createTopic("copied");
  await source.runOk(["produce", "copied"], "one\ntwo\n");
  const to = ["--to", servers, "--to-user", "token", "--to-password-file", clientToken];
  await source.runOk(["mirror", ...to, "--to-tls-ca", ca, "copied"]);
  assertEquals(await cluster.runOk(["consume", "copied"]), "one\ntwo\n");
  const unencrypted = ["mirror", ...to, "--timeout", "1s", "copied"];
  assertStringIncludes((await source.run(unencrypted)).stderr, "Cannot");
});
