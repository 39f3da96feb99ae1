/**
 * Check-quorum and leases count the time at which a round was sent, not the time at which its
 * response arrives. These tests cover the cases in which the two are far apart.
 */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import type { Message } from "../../../lib/consensus/raft/types.ts";
import { ELECTION_MS } from "./disks.ts";
import { Cluster } from "./harness.ts";
import { type Bandwidth, SlowLinks } from "./slow_links.ts";

const COMMAND = "x".repeat(900);
/** Each message has room for one command, and eight messages may be in flight. */
const options = { maxAppendBytes: 1_000, maxInflightBytes: 8_000 };
/** A slow link carries a command in less than a third of an election timeout. */
const SLOW_BYTES_PER_MS = 30;

/**
 * Keeps three commands outstanding at the current leader for `durationMs`, and returns the number
 * of entries that were committed meanwhile.
 */
function commitUnderLoad(cluster: Cluster, bandwidth: Bandwidth, durationMs: number): number {
  const links = new SlowLinks(cluster, bandwidth);
  const highestCommit = () =>
    Math.max(...cluster.nodes.values().map(({ raft }) => raft.commitIndex));
  const before = highestCommit();
  for (let passedMs = 0; passedMs < durationMs; passedMs += 1) {
    const leader = cluster.leader();
    if (leader !== undefined && leader.raft.lastIndex - leader.raft.commitIndex < 3) {
      cluster.propose(leader.id, COMMAND);
    }
    links.advance(1);
  }
  return highestCommit() - before;
}

/** Has the followers store `count` commands, and returns their undelivered responses to each. */
function withholdAcknowledgements(cluster: Cluster, count: number): Message[][] {
  return Array.from({ length: count }, () => {
    cluster.propose("1", COMMAND);
    cluster.store("1");
    cluster.deliverAll();
    cluster.store("2", "3");
    return cluster.network.splice(0);
  });
}

Deno.test("a busy leader behind a slow link is replaced by a member with fast links", () => {
  const cluster = Cluster.ledBy("1", { options });
  const durationMs = 10 * ELECTION_MS;
  const bandwidth: Bandwidth = (from, to) => [from, to].includes("1") ? SLOW_BYTES_PER_MS : 10_000;
  const committed = commitUnderLoad(cluster, bandwidth, durationMs);
  assertNotEquals(cluster.status("1").role, "leader");
  const slowLinkLimit = durationMs * SLOW_BYTES_PER_MS / COMMAND.length;
  assert(committed > 3 * slowLinkLimit, `only ${committed} entries were committed`);
});

Deno.test("a busy leader stays while its links deliver a round within an election timeout", () => {
  const cluster = Cluster.ledBy("1", { options });
  const { term } = cluster.status("1");
  const committed = commitUnderLoad(cluster, () => 5 * SLOW_BYTES_PER_MS, 10 * ELECTION_MS);
  assertEquals([cluster.status("1").role, cluster.status("1").term], ["leader", term]);
  assert(committed > 100, `only ${committed} entries were committed`);
});

Deno.test("a leader that cannot send steps down although old acknowledgements keep arriving", () => {
  const cluster = Cluster.ledBy("1", { options });
  const delayed = withholdAcknowledgements(cluster, 8);
  const cutMs = cluster.nowMs;
  // Whatever the followers send from now on is queued behind the delayed responses.
  cluster.isolate("1");
  for (const responses of delayed) {
    cluster.advance(ELECTION_MS / 2);
    responses.forEach((message) => cluster.step("1", { kind: "message", message }));
    const mayLead = cluster.nowMs - cutMs < ELECTION_MS;
    assertEquals(cluster.status("1").role === "leader", mayLead);
  }
  assert(["2", "3"].some((id) => cluster.status(id).role === "leader"));
});

for (const leaseMs of [0, 90]) {
  Deno.test(`responses that waited during a pause confirm no read, with a lease of ${leaseMs} ms`, () => {
    const cluster = Cluster.ledBy("1", { options: { ...options, leaseMs } });
    cluster.advance(ELECTION_MS);
    cluster.tickAfter(ELECTION_MS / 4, "1");
    const queued = withholdAcknowledgements(cluster, 2).flat();
    const pausedMs = 10 * ELECTION_MS;
    cluster.advance(pausedMs, ["2", "3"]);
    cluster.drop();
    assert(cluster.leader()!.status.commit > cluster.status("1").last.index);

    cluster.step("1", { kind: "tick", starvation: { pausedMs, patienceMs: 0 } });
    queued.forEach((response) => cluster.deliver(response));
    // The pause does not count for check-quorum, so the role alone proves nothing.
    assertEquals(cluster.status("1").role, "leader");
    assert(!cluster.node("1").raft.leaseValid(cluster.nowMs));
    const read = cluster.read("1");
    cluster.settle();
    assertEquals(cluster.node("1").outcome(read)?.kind, "rejected");
  });
}
