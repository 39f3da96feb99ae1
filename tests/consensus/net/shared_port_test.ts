/** These tests check two server identities that share one port. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { newClient, TestNode, until } from "./helpers.ts";

Deno.test("a peer reaches the identity that it names on a shared port", async () => {
  await using host = new TestNode({ replicaId: "m1" });
  await using guest = new TestNode({ replicaId: "b1" });
  await using peer = new TestNode({ replicaId: "b2" });
  const { policy, peers } = guest;
  const resident = { policy, peers };
  host.mux.share(resident);
  host.rpc.neighbour = guest.rpc;
  guest.rpc.handle("of the guest", () => "answered");
  for (const id of ["m1", "b1"]) peer.peers.setAddress(id, host.address);
  await until(() => peer.events.length === 2, "both are connected");
  peer.peers.send("m1", "metadata", 1);
  peer.peers.send("b1", "p/1/0", 2);
  await until(() => host.frames.length + guest.frames.length === 2, "both frames arrive");
  assertEquals(host.frames, [{ from: "b2", group: "metadata", body: 1 }]);
  assertEquals(guest.frames, [{ from: "b2", group: "p/1/0", body: 2 }]);
  using client = newClient();
  const call = (method: string) => client.call(host.address, method, 3, { deadlineMs: 5_000 });
  assertEquals([await call("echo"), await call("of the guest")], [3, "answered"]);
  await assertRejects(() => call("of nobody"), TrilogError, "there is no such method");
  host.mux.leave(resident);
  peer.peers.forget("b1");
  peer.peers.setAddress("b1", host.address);
  await until(() => peer.failures.length > 0, "another answers now");
  assertEquals(
    peer.failures[0],
    "Cannot connect to replica b1: its address is now used by replica m1",
  );
});

Deno.test("a peer that names no identity is checked by both", async () => {
  await using host = new TestNode({ replicaId: "m1" });
  const superseded = new TrilogError("superseded", "Cannot admit b2: it was removed");
  await using guest = new TestNode({ replicaId: "b1", admitPeer: () => superseded });
  host.mux.share(guest);
  await using peer = new TestNode({ replicaId: "b2" });
  using caller = newClient({ policy: peer.policy });
  const call = () => caller.call(host.address, "echo", 1, { deadlineMs: 5_000 });
  await assertRejects(call, TrilogError, "it was removed");
});

Deno.test("a call is retryable if a stopped part of the server could not forward it", async () => {
  await using host = new TestNode({ replicaId: "m1" });
  await using guest = new TestNode({ replicaId: "b1" });
  host.rpc.neighbour = guest.rpc;
  using own = newClient();
  using client = newClient();
  guest.rpc.handle("pass on", () => own.call(host.address, "echo", 1, { deadlineMs: 5_000 }));
  guest.rpc.isStopping = true;
  own.close();
  const call = () => client.call(host.address, "pass on", 1, { deadlineMs: 5_000 });
  const { code, retryable } = await assertRejects(call, TrilogError, "was closed");
  assertEquals([code, retryable], ["unavailable", true]);
});
