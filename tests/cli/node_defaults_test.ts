/** These tests check the flags that nodes derive, the defaults that they refuse, and their notice. */

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { checkDefaults } from "../../lib/cli/server/default_checks.ts";
import { localNodes, planNode } from "../../lib/cli/server/node_defaults.ts";
import { startNotice } from "../../lib/cli/server/start_notice.ts";
import { readMembers } from "../../lib/terminal/flags.ts";

const ATMS = localNodes("atm");
const FOUNDERS = Object.fromEntries(ATMS.map((node) => [`id-${node.name}`, node]));
const MEMBER = { cluster: "ours", founders: FOUNDERS };

function running(node, fields = {}) {
  const replicaId = `id-${node.name}`;
  return { ...node, replicaId, cluster: null, memberNames: [], isServer: false, ...fields };
}

Deno.test("a name selects a port and a directory, and given flags take precedence", () => {
  const far = readMembers("con=db1:7001,x=db2:7001");
  const cases = [
    ["atm", { id: "a2" }, "127.0.0.1:7002", "trilog-a2"],
    ["kv", { id: "k3" }, "127.0.0.1:6003", "trilog-k3"],
    ["manager", { id: "m1", data: "d" }, "127.0.0.1:9001", "d"],
    ["broker", { id: "b12" }, "127.0.0.1:9112", "trilog-b12"],
    ["broker", { id: "b1", managers: ["localhost:8001"] }, "127.0.0.1:9101", "trilog-b1"],
    ["broker", { id: "east", listen: "127.0.0.1:0" }, "127.0.0.1:0", "trilog-east"],
    // Windows has no directory named con.
    ["atm", { id: "con", peers: far }, "db1:7001", "trilog-con"],
    ["atm", { id: "x", peers: far, listen: "0.0.0.0:7001" }, "0.0.0.0:7001", "trilog-x"],
  ];
  for (const [program, flags, ...expected] of cases) {
    const { listen, data } = planNode(program, flags);
    assertEquals([listen, data], expected);
  }
});

Deno.test("one error names every flag that cannot be derived", () => {
  const cases = [
    ["manager", {}, "manager: --id is missing"],
    ["atm", { id: "a4" }, "the name a4 has no default port, so --peers is missing"],
    ["atm", { id: "a1", listen: "127.0.0.1:7005" }, "atm: --peers is missing"],
    ["kv", { listen: "db1:6001" }, "--id and --peers are missing"],
    ["broker", { id: "b91" }, "the name b91 has no default port, so --listen is missing"],
    ["broker", { managers: ["db1:9001"] }, "--id and --listen are missing"],
    ["atm", { id: "a4" }, "`member add a4=HOST:PORT`"],
    ["manager", { id: "m4" }, "`trilog cluster add-manager m4=HOST:PORT`"],
    ["atm", { id: "a9", peers: ATMS }, "--peers does not include a9"],
  ];
  for (const [program, flags, text] of cases) {
    assertEquals(assertThrows(() => planNode(program, flags), Error, text).code, "usage");
  }
});

Deno.test("a default directory of another cluster is refused, and the same one is accepted as --data", () => {
  const empty = ATMS.slice(1).map((node) => running(node, { replicaId: `new-${node.name}` }));
  const cases = [
    [{ cluster: "ours", founders: { one: ATMS[0] } }, [], "--peers a1=127.0.0.1:7001."],
    [MEMBER, [running(ATMS[1], { cluster: "theirs" })], "not that of the running a2"],
    [MEMBER, empty, "a2 and a3 have started with empty directories"],
    [null, [running(ATMS[1], { cluster: "ours", memberNames: ["a1"] })], "add --data trilog-a1"],
    [null, [running(ATMS[1], { cluster: "ours", memberNames: ["a1"] })], "has its old directory"],
  ];
  for (const [stored, peers, text] of cases) {
    assertThrows(() => checkDefaults(planNode("atm", { id: "a1" }), stored, peers), Error, text);
    checkDefaults(planNode("atm", { id: "a1", data: "trilog-a1" }), stored, peers);
  }
});

Deno.test("a default directory is accepted after a restart, an interrupted bootstrap or a change of members", () => {
  const check = (peers, others) =>
    checkDefaults(planNode("atm", { id: "a1", peers }), MEMBER, others);
  check(undefined, []);
  check(undefined, ATMS.slice(1).map((node) => running(node)));
  check(undefined, [
    running(ATMS[1], { cluster: "ours" }),
    running(ATMS[2], { cluster: "theirs" }),
  ]);
  check([...ATMS, ...readMembers("a4=127.0.0.1:7004,a5=127.0.0.1:7005")], []);
  check([...ATMS.slice(0, 2), ...readMembers("a4=127.0.0.1:7004")], []);
});

Deno.test("a trilog server at the managers' ports is refused under any name, unless it is named", () => {
  const server = running(localNodes("manager")[0], { isServer: true });
  for (const [program, id] of [["broker", "b1"], ["manager", "m2"]]) {
    assertThrows(
      () => checkDefaults(planNode(program, { id }), null, [server]),
      Error,
      "a trilog server",
    );
  }
  checkDefaults(planNode("broker", { id: "b1", managers: [server.address] }), null, [server]);
});

Deno.test("the notice names only the nodes that are still needed, with the flags that they share", () => {
  const notice = (program, id, isMember, peers, rawFlags = {}) =>
    startNotice(planNode(program, { id }), { directory: "/d", isMember, running: peers }, rawFlags);
  assertEquals(
    notice("atm", "a1", false, [running(ATMS[1])], { tokenFile: "my token", data: "d" }),
    [
      "a1 uses the address 127.0.0.1:7001 and the data directory /d",
      "a1 waits for a3. Start it in another terminal:",
      `  trilog atm --id a3 --token-file ${
        Deno.build.os === "windows" ? '"my token"' : "'my token'"
      }`,
    ],
  );
  const shared = {
    insecure: "true",
    raftHeartbeat: "20ms",
    electionTimeout: "80ms",
    startClosed: "true",
  };
  const timing = "--insecure --raft-heartbeat 20ms --election-timeout 80ms";
  assertEquals(notice("manager", "m1", false, [], shared).slice(-3).toSpliced(1, 1), [
    `  trilog manager --id m3 ${timing} --start-closed`,
    `  trilog broker --id b1 ${timing}`,
  ]);
  assertStringIncludes(notice("atm", "a1", true, [])[1], "waits for 1 of a2 and a3");
  assertEquals(notice("atm", "a1", true, [running(ATMS[1], { cluster: "ours" })]).length, 1);
  const onlyManager = running(localNodes("manager")[0], { cluster: "ours", memberNames: ["m1"] });
  assertEquals(notice("broker", "b1", false, [onlyManager]).length, 1);
  assertStringIncludes(notice("broker", "b1", true, []).at(-1), "--managers and --listen");
  assertEquals(notice("broker", "b1", false, [])[2], "  trilog manager --id m1");
  assertEquals(
    notice("kv", "k1", false, []).at(-1),
    "  trilog kv --connect 127.0.0.1:6001,127.0.0.1:6002,127.0.0.1:6003",
  );
});

const LAPTOPS = readMembers("a1=ann:7001,a2=bob:7001,a3=cy:7001");

Deno.test("a default directory is accepted at new addresses, unless the others there are new", () => {
  const plan = planNode(
    "atm",
    { id: "a1", peers: LAPTOPS },
    () => ({ members: ATMS, founders: ATMS }),
  );
  checkDefaults(plan, MEMBER, []);
  const notice = startNotice(plan, { directory: "/d", isMember: true, running: [] }, {});
  assertStringIncludes(notice[1], "continues the cluster that had a1=127.0.0.1:7001,");
  const empty = LAPTOPS.slice(1).map((node) => running(node, { replicaId: "new" }));
  assertThrows(() => checkDefaults(plan, MEMBER, empty), Error, "empty directories");
});

Deno.test("a node that has joined takes its peers from its directory, unless its flags move it", () => {
  const four = [...ATMS, ...readMembers("a4=127.0.0.1:7004")];
  const replaced = readMembers("a1=ann:7001,a4=bob:7001,a5=cy:7001");
  const cases = [
    [{ id: "a4" }, four, four],
    [{ id: "a1" }, four, ATMS],
    [{ id: "a1" }, replaced, replaced],
    [{ id: "a1", listen: "0.0.0.0:7001" }, LAPTOPS, LAPTOPS],
    [{ id: "a1", listen: "127.0.0.1:7001" }, LAPTOPS, ATMS],
    [{ id: "a1", advertise: "ann:7001" }, LAPTOPS, ATMS],
  ];
  for (const [flags, stored, expected] of cases) {
    const plan = planNode("atm", flags, () => ({ members: stored, founders: LAPTOPS }));
    assertEquals(plan.peers, expected);
    checkDefaults(plan, MEMBER, []);
  }
});

Deno.test("omitting --peers moves a node to its default port wherever release 0.8.0 does so", () => {
  const halfMoved = [ATMS[0], ...LAPTOPS.slice(1)];
  const cases = [
    [{ id: "a2", data: "d" }, { members: LAPTOPS, founders: LAPTOPS }],
    [{ id: "a2" }, { members: LAPTOPS, founders: ATMS }],
    [{ id: "a2" }, { members: LAPTOPS, founders: [] }],
    [{ id: "a2" }, { members: halfMoved, founders: LAPTOPS }],
  ];
  for (const [flags, stored] of cases) {
    const { listen, peers } = planNode("atm", flags, () => stored);
    assertEquals([listen, peers], ["127.0.0.1:7002", ATMS]);
  }
});

Deno.test("a manager without a dashboard says how to get one", () => {
  const plan = planNode("manager", { id: "m2", peers: localNodes("manager") });
  const notice = startNotice(plan, { directory: "/d", isMember: false, running: [] }, {});
  assertStringIncludes(notice[1], "--http 127.0.0.1:9202");
});
