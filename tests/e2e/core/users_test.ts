/** This test checks users, permissions and the audit log on a cluster of real processes. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import {
  assertFails,
  eventually,
  freePort,
  jsonLines,
  processes,
} from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

processes.test("a server without any secret neither adds a user nor starts with one", async (harness) => {
  const [data, password] = [harness.temporaryPath("data"), harness.temporaryPath("password")];
  Deno.writeTextFileSync(password, "a long password\n", { mode: 0o600 });
  const address = `127.0.0.1:${await freePort()}`;
  const words = ["server", "--data", data, "--advertise", address, "--listen"];
  const unprotected = [...words, address.replace("127.0.0.1", "0.0.0.0"), "--insecure"];
  const add = [
    "user",
    "add",
    "root",
    "--admin",
    "--new-password-file",
    password,
    "--bootstrap",
    address,
  ];
  const open = harness.start(...unprotected);
  await open.line("stderr", /registered/);
  assertFails(await harness.run(add), 1, "users need a token");
  await open.terminate();
  const local = harness.start(...words, address);
  await local.line("stderr", /listening on/);
  await harness.runOk(add);
  await local.kill();
  await harness.start(...unprotected).assertExitsWith(2, "it has users, and users need a token");
});

processes.test("permissions apply on every server and over HTTP, until they are revoked", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1, http: true });
  await cluster.createTopic("orders");
  const directory = harness.temporaryDirectory();
  const login = (user: string) => {
    const file = join(directory, user);
    Deno.writeTextFileSync(file, `password of ${user}\n`, { mode: 0o600 });
    return ["--user", user, "--password-file", file];
  };
  const [root, shop] = [login("root"), login("shop")];
  const refused = async (words: string, ...args: string[]) =>
    assertFails(await cluster.run(args), 1, words);
  const add = ["user", "add", "--new-password-file"];
  await refused(
    "the first user must administer the cluster",
    ...add,
    join(directory, "shop"),
    "shop",
  );
  await cluster.runOk([...add, join(directory, "root"), "root", "--admin"]);
  await cluster.runOk(["user", "add", "shop", ...root], "password of shop\n");
  await cluster.runOk(["grant", "shop", "produce", "ord*", ...root]);
  const whoami = JSON.parse(await cluster.runOk(["whoami", "--json", ...shop]));
  assertEquals([whoami.user, whoami.grants], ["shop", [{ right: "produce", topics: "ord*" }]]);

  await eventually("the brokers to know the right", async () => {
    return (await cluster.run(["produce", "orders", ...shop], "one\n")).code === 0;
  });
  assertEquals(await cluster.runOk(["consume", "orders", ...root]), "one\n");
  await refused("user shop lacks the consume permission for orders", "consume", "orders", ...shop);
  await refused("lacks the admin permission", "topic", "delete", "orders", ...shop);

  const url = `http://${cluster.managers[0].http}/consumer/register?topic=orders`;
  const ask = async (headers: Record<string, string>) => {
    const response = await fetch(url, { method: "POST", headers });
    await response.body?.cancel();
    return response.status;
  };
  const basic = (user: string) => ({
    authorization: `Basic ${btoa(`${user}:password of ${user}`)}`,
  });
  const statuses = [await ask({}), await ask(basic("shop")), await ask(basic("root"))];
  assertEquals(statuses, [401, 403, 200]);

  // Users see the state of all Raft groups, but the contents only of entries that they may read.
  for (const [subject, words] of [["managers", "grant"], ["orders/0", "1 message"]]) {
    const page = `http://${cluster.managers[0].http}/dashboard/raft?after=&subject=${subject}`;
    // The page shows only the newest entries, and broker reports may push the grant off it.
    await eventually(`${words} among the entries of ${subject}`, async () => {
      await cluster.runOk(["grant", "shop", "produce", "ord*", ...root]);
      // Root sends its request last, so any entry that it still sees was also on the page that shop
      // received.
      for (const user of ["shop", "root"]) {
        const { nodes: [{ entries }] } = await (await fetch(page, { headers: basic(user) })).json();
        const shown = entries.some(({ text }: { readonly text: string }) => text.includes(words));
        assertEquals([entries.length > 0, shown], [true, user === "root"], subject);
      }
      return true;
    });
  }

  // An HTTP operation is audited under the user's name and client address.
  const topics = `http://${cluster.managers[0].http}/topics?name=web`;
  for (const [user, status, code] of [["shop", 403, "not_authorized"], ["root", 200]] as const) {
    const response = await fetch(topics, { method: "POST", headers: basic(user) });
    assertEquals([response.status, (await response.json()).code], [status, code]);
  }

  await cluster.runOk(["revoke", "shop", "produce", "ord*", ...root]);
  await eventually("the revocation", async () => {
    const { code, stderr } = await cluster.run(["produce", "orders", ...shop], "two\n");
    return (code === 1 && stderr.includes("lacks the produce permission"));
  });
  // Refusals are written to the audit log in a batch, one second after the first.
  const expected = [
    "root: revoke shop produce ord*: done",
    "shop: manager.create_topic (admin web): not_authorized",
    "root: create topic web, partitions: 1: done",
  ];
  await eventually("the refusals in the audit log", async () => {
    const audit = ["cluster", "audit", "--last", "100", "--json", ...root];
    const acts = jsonLines(await cluster.runOk(audit));
    const shown = acts.map(({ who, from, act, outcome }) => {
      assertEquals(/^127\.0\.0\.1:\d+$/.test(from), true, from);
      return `${who}: ${act}: ${outcome}`;
    });
    assertEquals(expected.filter((line) => !shown.includes(line)), [], shown.join("\n"));
    return true;
  });
});
