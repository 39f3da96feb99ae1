/** These tests use the commands of trilog on nodes of the library. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { walkSync } from "@std/fs";
import { Cluster, pay } from "../../apps/library/cluster.ts";
import { Diary, STORED_LINES, storedCluster } from "../../apps/library/stored_nodes.ts";
import { assertFails, eventually, processes } from "../../../tools/harness/harness.ts";

processes.test("inspect shows and compares the commands, and verify finds a flipped bit", async (harness) => {
  const { root } = storedCluster();
  const a = `${root}/a`;
  const records = await harness.runOk(["inspect", a, "--records"]);
  assertMatch(records, /upgrade to version 2.*"après" with id "in the log"/s);
  assertFails(await harness.run(["inspect", a, "--at", "9"]), 1, "only your program has its");
  const equal = await harness.runOk(["inspect", "--diff", a, `${root}/b`]);
  assertMatch(equal, /^app: equal up to .*the state was not compared/);
  await using other = new Cluster("a", 65_536);
  const node = await other.start("a");
  for (let count = 0; count < 20; count += 1) await node.propose(pay(1));
  const { code, stdout } = await harness.run(["inspect", "--diff", a, `${other.root}/a`]);
  assertMatch(`${code} ${stdout}`, /^1 app: entry \d+ differs/);

  await harness.runOk(["verify", a]);
  for (const { path } of walkSync(a, { includeDirs: false })) {
    const bytes = Deno.readFileSync(path);
    const at = new TextDecoder("latin1").decode(bytes).indexOf("[1.5,null]");
    if (at >= 0) Deno.writeFileSync(path, bytes.with(at, bytes[at] ^ 1));
  }
  assertFails(await harness.run(["verify", a]), 1, "fault");
  assertEquals((await harness.run(["inspect", "--diff", a, `${root}/b`])).code, 1);
});

processes.test("a recovered node goes on alone, and admits empty ones", async (harness) => {
  await using cluster = storedCluster();
  const recover = ["recover", `${cluster.root}/a`, "--accept-loss"];
  await harness.runOk(recover);
  const a = await cluster.start("a", () => new Diary());
  assertMatch((await harness.run(recover)).stderr, /data_directory_locked/);
  assertEquals((await a.propose("après", { id: "in the log" })).sequence, 6);
  for (const name of "bc") {
    Deno.removeSync(`${cluster.root}/${name}`, { recursive: true });
    const node = await cluster.start(name, () => new Diary());
    await a.addMember(name, cluster.peers[name]);
    await eventually(`${name} votes`, () => node.status().role === "follower");
  }
  await a.stop();
  await cluster.nodes.b.propose(true);
  assertEquals(await cluster.nodes.c.read(({ lines }) => lines), [...STORED_LINES, "8 v2 true"]);
});

processes.test("the Raft page needs a login, and outlives the member that it was given", async (harness) => {
  const folder = harness.temporaryPath("tls");
  await harness.runOk(["tls", "init", folder, "127.0.0.1"]);
  const [ca, cert, key] = ["ca.pem", "127.0.0.1.pem", "127.0.0.1.key"]
    .map((file) => Deno.readFileSync(`${folder}/${file}`));
  await using cluster = new Cluster("abc", 65_536);
  const [a] = await cluster.startAll(undefined, { tls: { ca, cert, key } });
  await a.propose(pay(42));
  const tokenFlag = ["--token-file", `${folder}/token`];
  const words = [
    "raft",
    "--connect",
    cluster.peers.a,
    "--tls-ca",
    `${folder}/ca.pem`,
    ...tokenFlag,
  ];
  Deno.writeTextFileSync(tokenFlag[1], "wrong\n", { mode: 0o600 });
  assertFails(await harness.run([...words, "--port", "0"]), 1, "token");
  Deno.writeTextFileSync(tokenFlag[1], "secret\n");
  const page = harness.start(...words, "--port", "0");
  const [url] = /http\S+/.exec((await page.line("stderr", /Raft page/)).text)!;
  const get = async (path, headers) => await (await fetch(url + path, { headers })).text();
  assertStringIncludes(await get("", { accept: "text/html" }), "group_app.js");
  const view = "dashboard/raft?subject=app&after=a:0";
  assertStringIncludes(await get(view, {}), "unauthorized");

  await a.stop();
  const token = await harness.runOk(["token", "client", ...tokenFlag]);
  const login = { authorization: `Bearer ${token.trim()}` };
  await eventually("the view of the two others", async () => {
    const { nodes } = JSON.parse(await get(view, login));
    assertEquals(nodes.map(({ role }) => role).sort(), ["follower", "leader", undefined]);
    return nodes[1].entries.some(({ text }) => text.includes('"cents":42'));
  });
  assertMatch(JSON.parse(await get("dashboard/group_state", login)).node, /^[bc]$/);
  if (Deno.build.os !== "windows") assertEquals(await page.terminate(), 0);
});
