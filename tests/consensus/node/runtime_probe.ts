/**
 * This program uses the real disk and sockets in the runtime that runs it, and must then end by
 * itself. Its working directory has the file tls.json, and the directory `held`, which is locked.
 */

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import process from "node:process";
import { connectTcp } from "../../../lib/consensus/net/tcp.ts";
import { bindSockets } from "../../../lib/consensus/net/tcp_bound.ts";
import { openSystemDisk } from "../../../lib/consensus/storage/disks/system_disk.ts";

const { otherKey, ...pem } = JSON.parse(readFileSync("tls.json", "utf8"));

const held = await openSystemDisk("held");
assert.throws(() => held.disk.lock("lock"), { code: "data_directory_locked" });
await held.close();
await assert.rejects(openSystemDisk("tls.json"), /it is not a directory/);

const { disk, close } = await openSystemDisk("new/data");
process.chdir("new");
const lock = disk.lock("lock");
assert.throws(() => disk.lock("lock"), new RegExp(`process ${process.pid} has locked it`));
lock.release();
disk.lock("lock").release();
if (typeof Deno === "undefined" && process.platform === "linux") {
  process.env.PATH = process.cwd();
  assert.throws(() => disk.lock("lock"), /needs the program flock/);
}

disk.makeDirectory("a");
const file = disk.open("a/one", "create");
file.writeAt(0, Uint8Array.of(1, 2, 3));
file.writeAt(2, Uint8Array.of(0, 4, 5, 6).subarray(1));
file.truncate(4);
const into = new Uint8Array(5);
assert.deepEqual([file.size(), file.readAt(1, into), ...into], [4, 3, 2, 4, 5, 0, 0]);
const syncing = file.sync();
file.close();
await syncing;
assert.throws(() => file.writeAt(0, into), { code: "disk_failed" });
assert.throws(() => disk.open("a/one", "create"), { code: "disk_failed" });
disk.rename("a/one", "a/two");
await disk.syncDirectories(["", "a"]);
assert(existsSync("data/a/two"));
disk.makeDirectory("a/José/b");
disk.remove("a");
assert(!existsSync("data/a"));
assert.deepEqual(disk.list("a"), []);
await close();
await close();

for (const tls of [null, pem]) {
  const bound = await bindSockets("127.0.0.1:0", tls);
  const listener = bound.sockets.listen("127.0.0.1:0");
  const { address } = listener;
  await assert.rejects(bindSockets(address, tls), { code: "address_in_use" });
  const unfinished = tls && await connectTcp(address);
  const [client, server] = await Promise.all([bound.sockets.connect(address), listener.accept()]);
  await client.write(Uint8Array.of(7));
  assert.deepEqual([await server.read(into), into[0], server.encrypted], [1, 7, tls !== null]);
  for (const open of [client, server, listener, bound]) open.close();
  await unfinished?.read(into);
  unfinished?.close();
  (await bindSockets(address, tls)).close();
}
for (const [field, text] of [["ca", "ca.pem"], ["cert", ""], ["key", "a"], ["key", otherKey]]) {
  const expected = { code: "invalid_argument", message: new RegExp(`^Cannot use tls.${field}`) };
  await assert.rejects(bindSockets("127.0.0.1:0", { ...pem, [field]: text }), expected);
}
console.log("done");
