/** How long a replica leaves the campaign to the process that is to lead its group. */

import { assertEquals } from "@std/assert";
import { type Campaigner, Campaigns } from "../../../lib/consensus/multiraft/campaigns.ts";
import type { VoteRequest } from "../../../lib/consensus/raft/types.ts";

const TIMEOUT_MS = 300;
const last = { index: 0, term: 0 };

/** At `b`, with so many groups that a process may be silent for one more timeout. */
function crowded(): Campaigns<Campaigner> {
  return new Campaigns({
    self: "b",
    electionTimeoutMs: TIMEOUT_MS,
    countGroups: () => 200,
    isGone: () => false,
    activate() {},
    deactivate() {},
  });
}

/** Of a new group that `a` is to lead. */
function replica(): Campaigner {
  const raft = { term: 0, last, leader: null } as unknown as Campaigner["raft"];
  const times = { awakeSinceMs: 0, lastActiveMs: 0 };
  return { group: "g", raft, firstLeader: "a", waitsForTurn: false, ...times, step() {} };
}

const request = { from: "a", last } as VoteRequest;

Deno.test("a process that is ahead with making groups keeps those that it is to lead", () => {
  const mayBegin = (openedMs: number) => {
    const campaigns = crowded();
    campaigns.tick(0, false);
    campaigns.opened(openedMs);
    campaigns.heardAhead("a", 10_000);
    return campaigns.mayBegin(replica(), 10_100);
  };
  assertEquals(mayBegin(9_000), false);
  // None are made here: it speaks of one that was deleted.
  assertEquals(mayBegin(0), true);
});

Deno.test("a campaign is waited for longer while its process goes on to campaign for others", () => {
  const mayBegin = (otherAskedMs: number, nowMs: number) => {
    const [campaigns, waiting] = [crowded(), replica()];
    campaigns.asked(request, waiting, 0);
    campaigns.asked(request, replica(), otherAskedMs);
    return campaigns.mayBegin(waiting, nowMs);
  };
  assertEquals(mayBegin(0, 2_000), true);
  assertEquals(mayBegin(1_900, 2_000), false);
  assertEquals(mayBegin(3_900, 4_000), true);
});
