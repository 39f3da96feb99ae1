/** These tests check snapshot transfers whose chunks are late, duplicated or no longer needed. */

import { assert, assertEquals } from "@std/assert";
import { checkBuffers } from "../../../lib/base/encoding/buffer_pool.ts";
import { equalBytes, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { limits } from "../../../lib/base/limits.ts";
import {
  chunkCodec,
  chunkRequestCodec,
  FrameKind,
  offerCodec,
} from "../../../lib/consensus/multiraft/frames.ts";
import { isReceivingSnapshot, smallSegments, withLateFollower } from "./late_follower.ts";
import { before, onOpened, Shortage } from "../storage/hooks.ts";

Deno.test("a partial snapshot is deleted when the log catches up without it", async () => {
  const { cluster, leader, others: [node, third] } = await smallSegments(3);
  await cluster.untilCaughtUp();
  const { raft, appliedIndex } = cluster.replica(node);
  const { term, membership } = raft;
  const meta = { last: { index: appliedIndex + 5, term }, timeMs: 0, membership };
  const offer = offerCodec.encode({ term, meta, size: 1_000 });
  node.host.frame(third.id, "g", [FrameKind.snapshotOffer, offer]);
  for (let at = 0; at < 4; at += 1) await cluster.put(leader, "a");
  await cluster.untilCaughtUp();
  assert(isReceivingSnapshot(node), "it may still be needed");
  await cluster.put(leader, "a");
  await cluster.untilCaughtUp();
  assert(!isReceivingSnapshot(node), "nothing of it is left");
});

Deno.test("slow responses from a follower neither multiply nor change the chunks that are sent", async () => {
  const { cluster, leader, late } = await withLateFollower();
  const { checkpoints, store } = cluster.replica(leader);
  const parts = 12;
  const value = "z".repeat(parts * limits.snapshotChunkBytes - 1_000);
  const isLarge = () => {
    using reader = store.openSnapshot(checkpoints.base()!.last.index)!;
    return reader.size > value.length;
  };
  while (!isLarge()) {
    await cluster.put(leader, value);
    await cluster.run(200);
  }
  let sent = 0;
  // A real connection borrows each chunk, and may write it long after the next one has been read.
  checkBuffers();
  const borrowed: { bytes: Uint8Array; copy: Uint8Array }[] = [];
  before(leader.host.context, "sendFrame", (_to, _group, [kind, content]) => {
    if (kind !== FrameKind.snapshotChunk) return;
    const { bytes } = chunkCodec.decode(content, "chunk");
    borrowed.push({ bytes, copy: bytes.slice() });
  });
  cluster.network.onTransmit = ({ to, bytes }) => {
    if (to === late.id && bytes.length > limits.snapshotChunkBytes / 2) sent += 1;
  };
  cluster.network.clog(late.id, leader.id, 400);
  cluster.restart(late);
  await cluster.until("it has the state", () => cluster.machine(late).applied > 0, 60_000);
  assert(sent <= 2 * parts, `${parts} parts were sent ${sent} times`);
  assert(borrowed.length >= parts && borrowed.every(({ bytes, copy }) => equalBytes(bytes, copy)));
});

Deno.test("a chunk of a snapshot that is no longer needed ends its transfer at once", async () => {
  const { cluster, leader, others: [node] } = await smallSegments(3);
  await cluster.untilCaughtUp();
  const { raft: { term }, appliedIndex: index } = cluster.replica(node);
  const answers: Packable[] = [];
  cluster.network.onTransmit = ({ from, bytes }) => {
    const [, body] = unpack(bytes) as [string, Packable[]];
    if (from === node.id && body[0] === FrameKind.snapshotWanted) answers.push(body[1]);
  };
  const chunk = chunkCodec.encode({ term, index, offset: 0, bytes: utf8("part"), size: 1_000 });
  node.host.frame(leader.id, "g", [FrameKind.snapshotChunk, chunk]);
  assertEquals(answers, [chunkRequestCodec.encode({ index, offset: 1_000 })]);
});

Deno.test("a follower that restarts while it is sent a snapshot is offered it again soon", async () => {
  const { cluster, late } = await withLateFollower();
  cluster.restart(late);
  await cluster.until("a part is there", () => isReceivingSnapshot(late));
  cluster.reboot([late]);
  await cluster.until("it has the state", () => cluster.machine(late).applied >= 60, 3_000);
});

Deno.test("a follower with a full disk is offered a snapshot once per second", async () => {
  const { cluster, leader: { disk }, late } = await withLateFollower();
  let opened = 0;
  before(disk, "open", (path) => opened += Number(path.endsWith(".snapshot")));
  late.disk.fill(0);
  cluster.restart(late);
  await cluster.run(20_000);
  assert(opened > 0 && opened <= 20, `it was opened ${opened} times`);
  late.disk.setCapacity(null);
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(late).applied, 60);
});

Deno.test("a leader that is out of descriptors resumes sending a snapshot later", async () => {
  const { cluster, leader: { disk }, late } = await withLateFollower();
  const shortage = new Shortage(true);
  onOpened(disk, ".snapshot", (file, path, mode) => {
    let reads = 0;
    // A file that was closed to free a descriptor is reopened when it is read.
    before(file, "readAt", () => {
      if (mode === "read" && ++reads >= 8 && shortage.refused < 3) {
        shortage.failIfActive("open", path);
      }
    });
  });
  cluster.restart(late);
  await cluster.untilCaughtUp();
  assertEquals([shortage.refused, cluster.machine(late).applied], [3, 60]);
});
