/**
 * These tests check that two processes wake their shared groups if they disagree about which are
 * quiescent.
 */

import { assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import type { Random } from "../../../lib/base/prng.ts";
import { HeartbeatCoalescer } from "../../../lib/consensus/multiraft/idle/heartbeat_coalescing.ts";
import {
  type CoalescedHeartbeat,
  coalescedHeartbeatCodec,
  FrameKind,
  PROCESS_GROUP,
  quiesceCodec,
} from "../../../lib/consensus/multiraft/frames.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";

interface Frame {
  readonly group: string;
  readonly kind: number;
  readonly content: Packable;
}

/** A process with idle replicas. */
class Side {
  readonly sent: Frame[] = [];
  readonly coalescer: HeartbeatCoalescer;
  private readonly replicas = new Map<string, Replica>();

  constructor(readonly self: string, private readonly leads: boolean) {
    this.coalescer = new HeartbeatCoalescer(self, {
      logger: silentLogger,
      random: { next: () => 0 } as Random,
      loadExtensionMs: () => 0,
      msSinceLastContact: () => 0,
      onFollowersCaughtUp: () => {},
      countActive: () => 0,
      isDown: () => false,
      nowMs: () => 10_000,
      send: (_to, group, body) => {
        const [kind, content] = body as [number, Packable];
        this.sent.push({ group, kind, content });
      },
      replica: (group) => this.replicas.get(group),
      activate: () => {},
      deactivate: () => {},
    }, { intervalMs: 50, timeoutMs: 300, quiesceAfterMs: 200 });
    for (const group of ["g1", "g2"]) this.replicas.set(group, this.replica(group));
  }

  private replica(group: string): Replica {
    const raft = {
      role: this.leads ? "leader" : "follower",
      leader: "a",
      term: 3,
      lastIndex: 7,
      isIdle: true,
      caughtUpMembers: () => ["b"],
      membership: { nodes: { a: {}, b: {} } },
    };
    const times = { lastActiveMs: 0, awakeSinceMs: 0 };
    const others = { step: () => {}, divergence: { sendLogEndChecksum: () => {} } };
    return {
      group,
      raft,
      mark: () => true,
      quiescent: false,
      ...times,
      ...others,
    } as unknown as Replica;
  }

  get(group: string): Replica {
    return this.replicas.get(group)!;
  }

  get quiescent(): string[] {
    return [...this.replicas.keys()].filter((group) => this.get(group).quiescent);
  }

  /** Returns the frames of one kind that were sent since the last call. */
  take(kind: number): Frame[] {
    const taken = this.sent.filter((frame) => frame.kind === kind);
    this.sent.length = 0;
    return taken;
  }
}

/**
 * Makes `a` quiesce two groups, delivers the requests for `agreed` to `b`, and sends one coalesced
 * heartbeat.
 */
function afterOneHeartbeat(agreed: readonly string[]): { a: Side; b: Side; heartbeat: Packable } {
  const [a, b] = [new Side("a", true), new Side("b", false)];
  for (const group of ["g1", "g2"]) a.coalescer.tryQuiesce(a.get(group), 10_000);
  for (const { group, content } of a.take(FrameKind.quiesce)) {
    if (!agreed.includes(group)) continue;
    b.coalescer.onQuiesce("a", b.get(group), quiesceCodec.decode(content, "rest"), 10_000);
  }
  a.coalescer.tick(10_000);
  const [{ group, content }] = a.take(FrameKind.beat);
  assertEquals([group, a.quiescent, b.quiescent], [PROCESS_GROUP, ["g1", "g2"], agreed]);
  return { a, b, heartbeat: content };
}

Deno.test("processes that agree on what is quiescent wake nothing", () => {
  const { a, b, heartbeat } = afterOneHeartbeat(["g1", "g2"]);
  b.coalescer.onHeartbeat("a", coalescedHeartbeatCodec.decode(heartbeat, "beat"), 10_001);
  const [{ content }] = b.take(FrameKind.beatReply);
  a.coalescer.onHeartbeatReply("b", coalescedHeartbeatCodec.decode(content, "reply"), 10_002);
  assertEquals([a.quiescent, b.quiescent], [["g1", "g2"], ["g1", "g2"]]);
});

Deno.test("a follower wakes the shared groups if its leader's digest keeps differing", () => {
  const { b, heartbeat } = afterOneHeartbeat(["g1"]);
  const hear = (nowMs: number) =>
    b.coalescer.onHeartbeat("a", coalescedHeartbeatCodec.decode(heartbeat, "beat"), nowMs);
  hear(10_001);
  hear(10_051);
  assertEquals(b.quiescent, ["g1"], "it may be about to hear of a change");
  hear(10_101);
  assertEquals([b.quiescent, b.take(FrameKind.wake).map(({ group }) => group)], [[], ["g1"]]);
});

Deno.test("a leader wakes the shared groups if its follower keeps reporting fewer quiescent groups", () => {
  const { a, b, heartbeat } = afterOneHeartbeat(["g1"]);
  b.coalescer.onHeartbeat("a", coalescedHeartbeatCodec.decode(heartbeat, "beat"), 10_001);
  const [{ content }] = b.take(FrameKind.beatReply);
  const hear = (nowMs: number) =>
    a.coalescer.onHeartbeatReply("b", coalescedHeartbeatCodec.decode(content, "reply"), nowMs);
  hear(10_002);
  assertEquals(a.quiescent, ["g1", "g2"]);
  hear(10_102);
  assertEquals(a.quiescent, []);
});

Deno.test("a follower whose log differs from its leader's does not quiesce, and wakes the leader", () => {
  const b = new Side("b", false);
  b.coalescer.onQuiesce("a", b.get("g1"), { term: 3, lastIndex: 6 }, 10_000);
  assertEquals([b.quiescent, b.take(FrameKind.wake).map(({ group }) => group)], [[], ["g1"]]);
  b.coalescer.onQuiesce("a", b.get("g1"), { term: 3, lastIndex: 7 }, 10_000);
  assertEquals(b.quiescent, ["g1"]);
});

/** Returns `b`, which follows `a` in g1 and leads g2, and the heartbeat that it gets from `a`. */
function withLeadersOnBothSides(): { b: Side; heartbeat: CoalescedHeartbeat } {
  const [a, b] = [new Side("a", true), new Side("b", false)];
  a.coalescer.tryQuiesce(a.get("g1"), 10_000);
  b.coalescer.onQuiesce("a", b.get("g1"), { term: 3, lastIndex: 7 }, 10_000);
  Object.assign(b.get("g2").raft, { role: "leader", leader: "b", caughtUpMembers: () => ["a"] });
  b.coalescer.tryQuiesce(b.get("g2"), 10_000);
  for (const side of [a, b]) side.coalescer.tick(10_000);
  b.sent.length = 0;
  const [{ content }] = a.take(FrameKind.beat);
  return { b, heartbeat: coalescedHeartbeatCodec.decode(content, "beat") };
}

const kindsSentBy = (side: Side) => side.sent.splice(0).map(({ kind }) => kind);

Deno.test("a reply travels with the next coalesced heartbeat in its direction", () => {
  const { b, heartbeat } = withLeadersOnBothSides();
  b.coalescer.onHeartbeat("a", heartbeat, 10_010);
  b.coalescer.tick(10_020);
  assertEquals(kindsSentBy(b), []);
  b.coalescer.tick(10_050);
  assertEquals(kindsSentBy(b), [FrameKind.beatReply, FrameKind.beat]);
  b.coalescer.tick(10_100);
  assertEquals(kindsSentBy(b), [FrameKind.beat]);
});

Deno.test("a deferred reply is sent although the process no longer leads any group", () => {
  const { b, heartbeat } = withLeadersOnBothSides();
  b.coalescer.onHeartbeat("a", heartbeat, 10_010);
  b.coalescer.wake(b.get("g2"));
  b.coalescer.tick(10_050);
  assertEquals(kindsSentBy(b), [FrameKind.beatReply]);
});

Deno.test("a reply is not deferred if the digests differ, or if an earlier reply still waits", () => {
  const { b, heartbeat } = withLeadersOnBothSides();
  b.coalescer.onHeartbeat("a", { ...heartbeat, digest: 1 }, 10_010);
  assertEquals(kindsSentBy(b), [FrameKind.beatReply]);
  b.coalescer.onHeartbeat("a", heartbeat, 10_020);
  b.coalescer.onHeartbeat("a", heartbeat, 10_030);
  assertEquals(kindsSentBy(b), [FrameKind.beatReply]);
});
