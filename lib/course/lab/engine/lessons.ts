/** This module lists the lab's lessons by name, in the order in which a course would cover them. */

import type { Lesson } from "./director.ts";
import { election } from "./lessons/election.ts";
import { exactlyOnce } from "./lessons/exactly_once.ts";
import { lease } from "./lessons/lease.ts";
import { logRepair } from "./lessons/log_repair.ts";
import { members } from "./lessons/members.ts";
import { minority } from "./lessons/minority.ts";
import { oldTerm } from "./lessons/old_term.ts";
import { snapshot } from "./lessons/snapshot.ts";
import { splitVote } from "./lessons/split_vote.ts";

export const LESSONS: Readonly<Record<string, Lesson>> = {
  election,
  "split-vote": splitVote,
  "log-repair": logRepair,
  "old-term": oldTerm,
  minority,
  lease,
  snapshot,
  members,
  "exactly-once": exactlyOnce,
};
