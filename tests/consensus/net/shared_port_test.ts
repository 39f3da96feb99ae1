/** Two identities behind one port. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { newClient, TestNode, until } from "./helpers.ts";

Deno.test("a peer reaches the identity that it names, behind a port of two", async () => {
  const host = new TestNode({ replicaId: "m1" });
  const guest = new TestNode({ replicaId: "b1" });
  const peer = new TestNode({ replicaId: "b2" });
  const { policy, peers } = guest;
  const resident = { policy, peers };
  host.mux.share(resident);
  host.rpc.neighbour = guest.rpc;
  guest.rpc.handle("of the guest", () => "answered");
  try {
    for (const id of ["m1", "b1"]) peer.peers.setAddress(id, host.address);
    await until(() => peer.events.length === 2, "both are connected");
    peer.peers.send("m1", "metadata", 1);
    peer.peers.send("b1", "p/1/0", 2);
    await until(() => host.frames.length + guest.frames.length === 2, "both frames arrive");
    assertEquals(host.frames, [{ from: "b2", group: "metadata", body: 1 }]);
    assertEquals(guest.frames, [{ from: "b2", group: "p/1/0", body: 2 }]);
    const client = newClient();
    const call = (method: string) => client.call(host.address, method, 3, { deadlineMs: 5_000 });
    assertEquals([await call("echo"), await call("of the guest")], [3, "answered"]);
    await assertRejects(() => call("of nobody"), TrilogError, "there is no such method");
    client.close();
    host.mux.leave(resident);
    peer.peers.forget("b1");
    peer.peers.setAddress("b1", host.address);
    await until(() => peer.found.length > 0, "another answers now");
    assertEquals(peer.found[0], `${host.address} m1`);
  } finally {
    for (const node of [peer, host, guest]) await node.close();
  }
});

Deno.test("whoever names none is judged by both", async () => {
  const host = new TestNode({ replicaId: "m1" });
  const superseded = new TrilogError("superseded", "Cannot admit b2: it was removed");
  const guest = new TestNode({ replicaId: "b1", admitPeer: () => superseded });
  host.mux.share(guest);
  const peer = new TestNode({ replicaId: "b2" });
  const caller = newClient({ policy: peer.policy });
  try {
    const call = () => caller.call(host.address, "echo", 1, { deadlineMs: 5_000 });
    await assertRejects(call, TrilogError, "it was removed");
  } finally {
    caller.close();
    for (const node of [peer, host, guest]) await node.close();
  }
});

Deno.test("a caller may try again where the part that has stopped could not pass its call on", async () => {
  const host = new TestNode({ replicaId: "m1" });
  const guest = new TestNode({ replicaId: "b1" });
  host.rpc.neighbour = guest.rpc;
  const [own, client] = [newClient(), newClient()];
  guest.rpc.handle("pass on", () => own.call(host.address, "echo", 1, { deadlineMs: 5_000 }));
  guest.rpc.isStopping = true;
  own.close();
  try {
    const call = () => client.call(host.address, "pass on", 1, { deadlineMs: 5_000 });
    const { code, retryable } = await assertRejects(call, TrilogError, "was closed");
    assertEquals([code, retryable], ["unavailable", true]);
  } finally {
    client.close();
    for (const node of [host, guest]) await node.close();
  }
});
