/** The windows in the tables of lib/queue/groups/DESIGN.md, and the test of each; see `windows.ts`. */

import type { TestedList } from "./windows.ts";

const source = "queue/groups/DESIGN.md";
const MEMBERS = "queue/consumer_groups/move_to_homes_test.ts";
const POSITIONS = "queue/consumer_groups/positions_in_homes_test.ts";
const BROKERS = "queue/broker/positions_test.ts";
const TRANSACTIONS = "queue/transactions/coordinator_test.ts";
const COORDINATOR = "queue/work_groups/coordinator_test.ts";
const WORK = "queue/work_groups/work_windows_test.ts";

const CROSSES = "a request that crosses the level's rise";
const DIVIDES = "a home divides what partitions there are";
const GO_ON = "groups and consumers go on where they were";
const AS_BEFORE = "a home answers as the partition did";
const FORGET = "homes forget groups that were deleted, and all of a deleted topic";
const DIES = "crash window: the coordinator dies";

/** `title`: the heading of the table's section. */
export const GROUP_WINDOWS: readonly TestedList[] = [
  {
    source,
    title: "Members",
    rows: [
      ["a change is behind", MEMBERS, CROSSES],
      ["a delete's answer is lost", MEMBERS, CROSSES],
      ["a home's leader dies", MEMBERS, "live members go on when homes take over"],
      ["the managers do not hear", MEMBERS, "managers that do not hear that a home has all"],
      ["two brokers think they lead", MEMBERS, DIVIDES],
      ["the leader changes", MEMBERS, "a new leader of a home gives its members a whole session"],
      ["a member is silent", MEMBERS, "a home expels who is silent"],
      ["the leader's metadata are old", MEMBERS, DIVIDES],
      ["the home is recovered", MEMBERS, DIVIDES],
      ["a delete is retried", MEMBERS, "an administrative act at a home is noted once"],
    ],
  },
  {
    source,
    title: "Positions",
    rows: [
      ["the level rises while", BROKERS, GO_ON],
      ["a partition is not written to", BROKERS, GO_ON],
      ["crash during an import", POSITIONS, "a takeover that a change of leader cuts"],
      ["two brokers think they lead", POSITIONS, "commits of many partitions are one entry"],
      ["homes import one by one", BROKERS, GO_ON],
      ["the partition is recovered", POSITIONS, AS_BEFORE],
      ["a home is recovered", POSITIONS, "a home that goes on from an older state"],
      ["a group is deleted", BROKERS, FORGET],
      ["a topic is deleted", BROKERS, FORGET],
      ["an HTTP consumer misses", BROKERS, GO_ON],
    ],
  },
  {
    source,
    title: "Transactions",
    rows: [
      ["the program", TRANSACTIONS, "crash window: the client dies"],
      ["the coordinator before", TRANSACTIONS, `${DIES} before`],
      ["the coordinator after", TRANSACTIONS, `${DIES} after`],
      ["the answer", TRANSACTIONS, "crash window: the answer to the entry"],
      ["a partition's leader", TRANSACTIONS, "crash window: a partition has no leader"],
      ["the topic", TRANSACTIONS, "a deleted topic counts as closed"],
      ["a member of the group", TRANSACTIONS, "offsets of a transaction count when"],
      ["a home, recovered", TRANSACTIONS, "a home that was recovered with loss"],
      ["the end of held offsets", TRANSACTIONS, "offsets whose end a recovery has taken"],
    ],
  },
  {
    source,
    title: "Turns",
    rows: [
      ["a worker dies", COORDINATOR, "jobs of a silent worker go to others"],
      ["the leader dies", COORDINATOR, "jobs of a silent worker go to others"],
      ["an old leader goes on", WORK, "a leader that is cut off renews no lease"],
      ["the leader sleeps", WORK, "a leader's own sleep ends no lease"],
      ["an entry gets lost", COORDINATOR, "every job is finished, none has two workers"],
      ["an answer to a worker", WORK, "jobs of an answer that never came"],
      ["a crash between", WORK, "a dead letter whose end is not noted"],
      ["a dead letter is refused", WORK, "a dead job that cannot be copied stays"],
      ["retention passes", WORK, "what retention has taken is counted as lost"],
      ["a topic is deleted", WORK, "a topic that is made again is begun anew"],
      ["a partition is recovered", WORK, "offsets that a recovery has left out"],
      ["a lane has a million spans", WORK, "a full table takes no new job"],
    ],
  },
];
