/**
 * These tests check how long a replica defers to the process that should campaign first in its
 * group.
 */

import { assertEquals } from "@std/assert";
import {
  type Campaigner,
  CampaignLimiter,
} from "../../../lib/consensus/multiraft/health/campaigns.ts";
import type { VoteRequest } from "../../../lib/consensus/raft/types.ts";

const TIMEOUT_MS = 300;
const last = { index: 0, term: 0 };

/**
 * Returns the limiter of node `b`, with enough groups to extend timeouts by one election timeout.
 */
function limiterWithManyGroups(): CampaignLimiter<Campaigner> {
  return new CampaignLimiter({
    self: "b",
    electionTimeoutMs: TIMEOUT_MS,
    countGroups: () => 200,
    isDown: () => false,
    activate() {},
    deactivate() {},
  });
}

/** Returns a replica of a new group whose preferred leader is `a`. */
function replica(): Campaigner {
  const raft = { term: 0, last, leader: null } as unknown as Campaigner["raft"];
  const times = { awakeSinceMs: 0, lastActiveMs: 0 };
  return { group: "g", raft, firstLeader: "a", isWaitingForSlot: false, ...times, step() {} };
}

const request = { from: "a", last } as VoteRequest;

Deno.test("a process that is ahead in creating groups remains the first to campaign in its groups", () => {
  const mayBegin = (openedMs: number) => {
    const campaigns = limiterWithManyGroups();
    campaigns.tick(0, false);
    campaigns.onReplicaOpened(openedMs);
    campaigns.onUnknownGroupMessage("a", 10_000);
    return campaigns.mayCampaign(replica(), 10_100);
  };
  assertEquals(mayBegin(9_000), false);
  // No groups are being created here, so the message must be for a deleted group.
  assertEquals(mayBegin(0), true);
});

Deno.test("a replica waits longer for a campaign while that process keeps campaigning in other groups", () => {
  const mayBegin = (otherAskedMs: number, nowMs: number) => {
    const [campaigns, waiting] = [limiterWithManyGroups(), replica()];
    campaigns.onVoteRequest(request, waiting, 0);
    campaigns.onVoteRequest(request, replica(), otherAskedMs);
    return campaigns.mayCampaign(waiting, nowMs);
  };
  assertEquals(mayBegin(0, 2_000), true);
  assertEquals(mayBegin(1_900, 2_000), false);
  assertEquals(mayBegin(3_900, 4_000), true);
});

Deno.test("a first leader that a client waits for gets the next slot, and no other replica does", () => {
  const campaigns = limiterWithManyGroups();
  const own = Array.from({ length: 100 }, () => ({ ...replica(), firstLeader: "b" }));
  const deferring = replica();
  for (const one of [...own, deferring]) campaigns.mayCampaign(one, 0);
  for (const one of [deferring, own[99]]) campaigns.prioritize(one);
  campaigns.forget(own[0]);
  campaigns.tick(1, false);
  assertEquals([own[99], own[64], deferring].map((one) => one.isWaitingForSlot), [
    false,
    true,
    true,
  ]);
});
