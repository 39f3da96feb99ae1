import { assertEquals } from "@std/assert";
import { askMethod } from "../../../lib/queue/protocol/calls.ts";
import { commitMethod, listOffsetsMethod, surveyMethod } from "../../../lib/queue/protocol/mod.ts";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import { clientPolicy } from "../../../lib/consensus/net/handshake.ts";
import { userCredential } from "../../../lib/consensus/net/keys.ts";
import { RpcClient } from "../../../lib/consensus/net/rpc_client.ts";
import { raftViewMethod, serveRaftView } from "../../../lib/consensus/node/raft_view.ts";
import { verifiersOf as verifiersOfPassword } from "../../../lib/consensus/net/scram.ts";
import type { Disk } from "../../../lib/consensus/storage/disk.ts";
import { Access } from "../../../lib/queue/access/access.ts";
import { UserCopy } from "../../../lib/queue/broker/user_copy.ts";
import type { Managers } from "../../../lib/queue/client/managers.ts";
import type { Method } from "../../../lib/queue/protocol/mod.ts";
import { newClient } from "../../consensus/net/helpers.ts";
import { root } from "../metadata/fixture.ts";
import { TestBrokers } from "./cluster.ts";

Deno.test("a broker serves clients by the newest users, also after a start without managers", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const outcome = () =>
    cluster.call("b1", listOffsetsMethod, {
      groupId: "g",
      epoch: 1,
      at: "latest",
      timeMs: 0,
    }).then(() => "served", (thrown) => toTrilogError(thrown).code);
  const becomes = async (wanted: string) => {
    await cluster.until(wanted, async () => await outcome() === wanted);
  };
  await becomes("served");
  cluster.managers.users = [root];
  cluster.managers.usersVersion = 2;
  await becomes("unauthorized");
  assertEquals(cluster.get("b1").broker.access.current, true);
  cluster.managers.silent = true;
  await cluster.kill("b1");
  cluster.start("b1");
  await becomes("unauthorized");
  assertEquals(
    cluster.get("b1").broker.access.current,
    false,
    "a login may be that of a newer user",
  );
  cluster.managers.silent = false;
  cluster.managers.users = [];
  cluster.managers.usersVersion = 3;
  await becomes("served");
  assertEquals(cluster.get("b1").fatal, null);
});

Deno.test("after a start a broker soon knows that its stored users are the newest", async () => {
  const access = new Access(false);
  access.take(2, [root]);
  const nothingNew = (_: unknown, { maxWaitMs }: { readonly maxWaitMs: number }) =>
    maxWaitMs > 0 ? new Promise(() => {}) : Promise.resolve({ version: 2, users: null });
  const managers = { request: nothingNew } as unknown as Managers;
  const disk = {} as Disk;
  const copy = new UserCopy({ access, managers, disk, clock: systemClock, logger: silentLogger });
  void copy.run();
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(access.current, true);
  copy.stop();
});

Deno.test("a user that logs in does what its rights allow, until they are revoked", async () => {
  await using cluster = await TestBrokers.start(1);
  const salt = () => new Uint8Array(16).fill(7);
  const alice = {
    name: "alice",
    verifiers: verifiersOfPassword("secret!!", salt),
    createdAtMs: 1,
  };
  const grant = { right: "consume", topics: "g*" } as const;
  cluster.managers.users = [root, { ...alice, grants: [grant] }];
  cluster.managers.usersVersion = 2;
  await cluster.host("b1");
  const clientOf = (password: string) =>
    newClient({
      ...cluster.surroundings,
      policy: clientPolicy("test", userCredential("alice", password)),
    });
  using client = clientOf("secret!!");
  using thief = clientOf("Secret!!");
  const outcome = async <Request>(
    rpc: RpcClient,
    method: Method<Request, unknown>,
    request: Request,
  ) => {
    const { address } = cluster.get("b1").broker;
    const options = { deadlineMs: 5_000 };
    try {
      await rpc.call(address, method.name, method.request.encode(request), options);
      return "served";
    } catch (thrown) {
      return toTrilogError(thrown).code;
    }
  };
  const { broker } = cluster.get("b1");
  serveRaftView(
    broker.process,
    () => "words",
    (caller, group) => broker.mayReadLog(caller, group),
  );
  const words = async () => {
    const request = { group: "g@1", after: 0 };
    const view = await askMethod(client, broker.address, raftViewMethod, request, 5_000);
    return new Set(view!.entries.map(({ text }) => text));
  };
  const target = { groupId: "g", epoch: 1 };
  const end = { ...target, at: "latest", timeMs: 0 } as const;
  const commit = { ...target, group: "g", generation: 1, member: "m", offset: 0 };
  await cluster.until(
    "the users",
    async () => await outcome(client, listOffsetsMethod, end) === "served",
  );
  assertEquals(await outcome(client, commitMethod, commit), "fenced", "allowed, not claimed");
  assertEquals(await outcome(client, surveyMethod, target), "not_authorized");
  assertEquals(await outcome(thief, listOffsetsMethod, end), "unauthorized");
  assertEquals((await words()).has("words"), true);
  cluster.managers.users = [root, { ...alice, grants: [] }];
  cluster.managers.usersVersion = 3;
  await cluster.until(
    "the revocation",
    async () => await outcome(client, listOffsetsMethod, end) === "not_authorized",
  );
  assertEquals((await words()).has("words"), false);
});
