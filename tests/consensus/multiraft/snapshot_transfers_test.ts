/** How a snapshot travels to a follower: parts that are late, repeated, or needed no more. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/bytes.ts";
import { type Packable, unpack } from "../../../lib/base/msgpack.ts";
import { limits } from "../../../lib/base/limits.ts";
import {
  chunkCodec,
  FrameKind,
  offerCodec,
  wantedCodec,
} from "../../../lib/consensus/multiraft/frames.ts";
import { arriving, smallSegments, withLateFollower } from "./late_follower.ts";
import { before, onOpened, Shortage } from "../storage/hooks.ts";

Deno.test("a part of a snapshot goes when the log has come to its end by itself", async () => {
  const { cluster, leader, others: [node, third] } = await smallSegments(3);
  await cluster.level();
  const { raft, appliedIndex } = cluster.replica(node);
  const { term, membership } = raft;
  const meta = { last: { index: appliedIndex + 5, term }, timeMs: 0, membership };
  const offer = offerCodec.encode({ term, meta, size: 1_000 });
  node.host.frame(third.id, "g", [FrameKind.snapshotOffer, offer]);
  for (let at = 0; at < 4; at += 1) await cluster.put(leader, "a");
  await cluster.level();
  assert(arriving(node), "it may still be needed");
  await cluster.put(leader, "a");
  await cluster.level();
  assert(!arriving(node), "nothing of it is left");
});

Deno.test("slow answers of a follower do not have the parts of a snapshot sent ever more often", async () => {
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
  cluster.network.onCarry = ({ to, bytes }) => {
    if (to === late.id && bytes.length > limits.snapshotChunkBytes / 2) sent += 1;
  };
  cluster.network.clog(late.id, leader.id, 400);
  cluster.restart(late);
  await cluster.until("it has the state", () => cluster.machine(late).applied > 0, 60_000);
  assert(sent <= 2 * parts, `${parts} parts were sent ${sent} times`);
});

Deno.test("a part of a snapshot that is not needed any more ends its transfer at once", async () => {
  const { cluster, leader, others: [node] } = await smallSegments(3);
  await cluster.level();
  const { raft: { term }, appliedIndex: index } = cluster.replica(node);
  const answers: Packable[] = [];
  cluster.network.onCarry = ({ from, bytes }) => {
    const [, body] = unpack(bytes) as [string, Packable[]];
    if (from === node.id && body[0] === FrameKind.snapshotWanted) answers.push(body[1]);
  };
  const chunk = chunkCodec.encode({ term, index, offset: 0, bytes: utf8("part"), size: 1_000 });
  node.host.frame(leader.id, "g", [FrameKind.snapshotChunk, chunk]);
  assertEquals(answers, [wantedCodec.encode({ index, offset: 1_000 })]);
});

Deno.test("a follower that restarts while it is sent a snapshot is offered it again soon", async () => {
  const { cluster, late } = await withLateFollower();
  cluster.restart(late);
  await cluster.until("a part is there", () => arriving(late));
  cluster.reboot([late]);
  await cluster.until("it has the state", () => cluster.machine(late).applied >= 60, 3_000);
});

Deno.test("a follower that has no room is offered a snapshot once a second", async () => {
  const { cluster, leader: { disk }, late } = await withLateFollower();
  let opened = 0;
  before(disk, "open", (path) => opened += Number(path.endsWith(".snapshot")));
  late.disk.fill(0);
  cluster.restart(late);
  await cluster.run(20_000);
  assert(opened > 0 && opened <= 20, `it was opened ${opened} times`);
  late.disk.setCapacity(null);
  await cluster.level();
  assertEquals(cluster.machine(late).applied, 60);
});

Deno.test("a leader that may open no more files goes on sending a snapshot later", async () => {
  const { cluster, leader: { disk }, late } = await withLateFollower();
  const shortage = new Shortage(true);
  onOpened(disk, ".snapshot", (file, path, mode) => {
    let reads = 0;
    // A file that was closed for want of descriptors is opened again when it is read.
    before(file, "readAt", () => {
      if (mode === "read" && ++reads >= 8 && shortage.refused < 3) shortage.strike("open", path);
    });
  });
  cluster.restart(late);
  await cluster.level();
  assertEquals([shortage.refused, cluster.machine(late).applied], [3, 60]);
});
