/** These tests check that a node leaves nothing behind, however it ends. */

import { assertEquals, assertThrows } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { wrappedSocket } from "../../../lib/consensus/net/socket.ts";
import { tcpSockets } from "../../../lib/consensus/net/tcp.ts";
import { rejectsWith, throwsWith } from "../../support/refusals.ts";
import { Nodes } from "./nodes.ts";

const HOUR_MS = 3_600_000;

/** Returns the options of a node, and the set of its timers and outgoing sockets. */
function watched() {
  const open = new Set();
  const after = (delayMs, run) => {
    const timer = systemClock.after(delayMs, () => (open.delete(timer), run()));
    open.add(timer);
    return { cancel: () => (open.delete(timer), timer.cancel()) };
  };
  const connect = async (...target) => {
    const socket = await tcpSockets.connect(...target);
    open.add(socket);
    return wrappedSocket(socket, { close: () => (open.delete(socket), socket.close()) });
  };
  return { open, clock: { ...systemClock, after }, sockets: { ...tcpSockets, connect } };
}

Deno.test("a failed start releases the lock and leaves no timer", async () => {
  await using nodes = new Nodes(1);
  const { open, ...options } = watched();
  const taken = tcpSockets.listen(nodes.peers[0].address);
  throwsWith("address_in_use", () => nodes.start("k1", undefined, options));
  taken.close();
  for (let failing = 1; nodes.running.size === 0; failing += 1) {
    assertEquals(open.size, 0);
    const disk = nodes.disk("k1");
    const exists = disk.exists.bind(disk);
    let calls = 0;
    disk.exists = (path) => {
      if (++calls === failing) throw new TrilogError("disk_failed", "Cannot read: planned");
      return exists(path);
    };
    try {
      nodes.start("k1", undefined, { ...options, disk });
    } catch (thrown) {
      assertEquals(thrown.code, "disk_failed");
    }
  }
  await nodes.running.get("k1").stop();
});

Deno.test("a node that waits for its cluster rejects its calls when it stops", async () => {
  await using nodes = new Nodes(3);
  const { open, ...options } = watched();
  const node = nodes.start("k1", undefined, options);
  const removal = { action: "remove", name: "k2", address: null, replaces: null };
  const calls = [
    () => node.service.command(utf8("a"), HOUR_MS),
    () => node.service.command(utf8("b"), 2 * HOUR_MS),
    () => node.service.query(utf8(""), false, HOUR_MS),
    () => node.membership.change(removal, HOUR_MS),
  ];
  await Promise.all([...calls.map((call) => rejectsWith("shutting_down", call)), node.stop()]);
  for (const call of calls) await rejectsWith("shutting_down", call);
  assertEquals(open.size, 0);
});

Deno.test("a command that is in the log of a stopping node has an unknown outcome", async () => {
  await using nodes = new Nodes(2);
  const { open, ...options } = watched();
  await nodes.bootstrap(options);
  const leader = await nodes.leader();
  await nodes.put(leader, "b");
  const node = nodes.running.get(leader);
  node.replica.propose = () => {
    for (const running of nodes.running.values()) queueMicrotask(() => running.stop());
    return new Promise(() => {});
  };
  await rejectsWith("outcome_unknown", () => node.service.command(utf8("c"), HOUR_MS));
  for (const running of nodes.running.values()) await running.stop();
  await nodes.until("the aborted dials have ended", () => open.size === 0);
});

for (const code of ["disk_failed", "corrupt"]) {
  Deno.test(`after the fatal error ${code}, a stop releases everything`, async () => {
    await using nodes = new Nodes(3);
    const { open, ...options } = watched();
    const node = nodes.start("k1", undefined, options);
    assertThrows(() => nodes.disk("k1").lock("lock"));
    node.process.options.onFatal(new TrilogError(code, "Cannot write: planned"));
    await Promise.race([node.stop(), node.stop()]);
    assertEquals([nodes.fatals.length, open.size], [1, 0]);
    await nodes.start("k1").stop();
  });
}
