/** These tests check a broker's cache of users and permissions. */

import { assertEquals } from "@std/assert";
import { callMethod } from "../../lib/protocol/calls.ts";
import { commitMethod, listOffsetsMethod, surveyMethod } from "../../lib/protocol/mod.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { clientPolicy } from "../../lib/consensus/net/handshake/handshake.ts";
import { userCredential } from "../../lib/consensus/net/handshake/keys.ts";
import type { RpcClient } from "../../lib/consensus/net/rpc_client.ts";
import { raftViewMethod, serveRaftView } from "../../lib/consensus/node/raft_view.ts";
import { verifiersOf } from "../../lib/consensus/net/handshake/scram.ts";
import type { Disk } from "../../lib/consensus/storage/disks/disk.ts";
import { Access } from "../../lib/protocol/access/access.ts";
import { UserCache } from "../../lib/broker/links/user_cache.ts";
import type { Managers } from "../../lib/client/connection/managers.ts";
import type { Method } from "../../lib/protocol/mod.ts";
import { newClient } from "../consensus/net/helpers.ts";
import { root } from "../manager/metadata/fixture.ts";
import { codeOf, TARGET, TestBrokers } from "./cluster.ts";

const END = { ...TARGET, at: "latest", timeMs: 0 } as const;

/** Waits until a request for the partition's end offset has the given outcome. */
async function waitForOutcome(
  cluster: TestBrokers,
  expected: string,
  rpc = cluster.rpc,
): Promise<void> {
  await cluster.until(expected, async () => {
    const { address } = cluster.get("b1").broker;
    return await codeOf(callMethod(rpc, address, listOffsetsMethod, END, 5_000)) === expected;
  });
}

Deno.test("a broker enforces the latest users, even after a start without managers", async () => {
  await using cluster = await TestBrokers.hosting(1);
  await waitForOutcome(cluster, "no refusal");
  cluster.managers.users = [root];
  cluster.managers.usersVersion = 2;
  await waitForOutcome(cluster, "unauthorized");
  assertEquals(cluster.get("b1").broker.access.current, true);
  cluster.managers.isUnresponsive = true;
  await cluster.kill("b1");
  cluster.start("b1");
  await waitForOutcome(cluster, "unauthorized");
  const { access } = cluster.get("b1").broker;
  assertEquals(access.current, false, "a login may be that of a newer user");
  cluster.managers.isUnresponsive = false;
  cluster.managers.users = [];
  cluster.managers.usersVersion = 3;
  await waitForOutcome(cluster, "no refusal");
  assertEquals(cluster.get("b1").fatal, null);
});

Deno.test("after a start a broker quickly confirms that its stored users are current", async () => {
  const access = new Access(false);
  access.setUsers(2, [root]);
  const nothingNew = (_: unknown, { maxWaitMs }: { readonly maxWaitMs: number }) =>
    maxWaitMs > 0 ? new Promise(() => {}) : Promise.resolve({ version: 2, users: null });
  const managers = { request: nothingNew } as unknown as Managers;
  const disk = {} as Disk;
  const copy = new UserCache({ access, managers, disk, clock: systemClock, logger: silentLogger });
  void copy.run();
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(access.current, true);
  copy.stop();
});

Deno.test("after a start a broker gets the grants that its earlier release could not store", async () => {
  const access = new Access(false);
  access.setUsers(2, [root]);
  const grants = [...root.grants, { right: "inspect", topics: "orders" }];
  const request = (_: unknown, { knownVersion }: { readonly knownVersion: number }) =>
    knownVersion === 2
      ? new Promise(() => {})
      : Promise.resolve({ version: 2, users: [{ ...root, grants }] });
  const options = { access, managers: { request }, disk: {}, logger: silentLogger };
  const copy = new UserCache({ ...options, clock: systemClock });
  void copy.run();
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(access.grantsOf(root.name), grants);
  copy.stop();
});

Deno.test("a user that logs in can do what its permissions allow, until they are revoked", async () => {
  await using cluster = await TestBrokers.start(1);
  const salt = () => new Uint8Array(16).fill(7);
  const alice = { name: "alice", verifiers: verifiersOf("secret!!", salt), createdAtMs: 1 };
  const grant = { right: "consume", topics: "g*" } as const;
  cluster.managers.users = [root, { ...alice, grants: [grant] }];
  cluster.managers.usersVersion = 2;
  await cluster.host("b1");
  const clientOf = (password: string) =>
    newClient({
      ...cluster.environment,
      policy: clientPolicy("test", userCredential("alice", password)),
    });
  using client = clientOf("secret!!");
  using thief = clientOf("Secret!!");
  const { broker } = cluster.get("b1");
  const outcome = <Request>(rpc: RpcClient, method: Method<Request, unknown>, request: Request) =>
    codeOf(callMethod(rpc, broker.address, method, request, 5_000));
  serveRaftView(
    broker.process,
    () => "words",
    (caller, group) => broker.mayReadLog(caller, group),
  );
  const words = async () => {
    const request = { group: "g@1", after: 0 };
    const view = await callMethod(client, broker.address, raftViewMethod, request, 5_000);
    return new Set(view!.entries.map(({ text }) => text));
  };
  const commit = { ...TARGET, group: "g", generation: 1, member: "m", offset: 0 };
  await waitForOutcome(cluster, "no refusal", client);
  assertEquals(await outcome(client, commitMethod, commit), "fenced", "allowed, not claimed");
  assertEquals(await outcome(client, surveyMethod, TARGET), "not_authorized");
  assertEquals(await outcome(thief, listOffsetsMethod, END), "unauthorized");
  assertEquals((await words()).has("words"), true);
  cluster.managers.users = [root, { ...alice, grants: [] }];
  cluster.managers.usersVersion = 3;
  await waitForOutcome(cluster, "not_authorized", client);
  assertEquals((await words()).has("words"), false);
});
