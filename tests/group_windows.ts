/**
 * This module maps each row of the failure tables in lib/queue/coordinator/DESIGN.md to its test.
 * See `windows.ts`.
 */

import type { TestedList } from "./windows.ts";

const source = "queue/coordinator/DESIGN.md";
const MEMBERS = "queue/consumer_groups/group_import_test.ts";
const POSITIONS = "queue/consumer_groups/coordinator_offsets_test.ts";
const BROKERS = "queue/broker/committed_offsets_test.ts";
const TRANSACTIONS = "queue/transactions/coordinator_test.ts";
const COORDINATOR = "queue/work_groups/coordinator_test.ts";
const WORK = "queue/work_groups/work_windows_test.ts";

const CROSSES = "a request in flight while the feature level";
const DIVIDES = "a coordinator assigns the partitions that exist according";
const GO_ON = "groups and consumers keep their offsets when coordinators take over";
const AS_BEFORE = "a coordinator gives the same results as the";
const FORGET = "coordinators delete the offsets of deleted groups";
const DIES = "crash window: the coordinator dies";

/** The tables. Each `title` is the heading of the section that contains the table. */
export const GROUP_WINDOWS: readonly TestedList[] = [
  {
    source,
    title: "Members",
    rows: [
      ["a change is logged after", MEMBERS, CROSSES],
      ["the response to a deletion", MEMBERS, CROSSES],
      [
        "the coordinator dies",
        MEMBERS,
        "live members survive the import, whenever the coordinator",
      ],
      ["the managers miss", MEMBERS, "a coordinator retries its confirmation of the import"],
      ["two brokers act as leader", MEMBERS, DIVIDES],
      ["the leader changes", MEMBERS, "a new coordinator gives its members a full"],
      [
        "a member stops sending",
        MEMBERS,
        "a coordinator expels members without heartbeats, but not",
      ],
      ["the leader's metadata is out", MEMBERS, DIVIDES],
      ["the coordinator partition has", MEMBERS, DIVIDES],
      [
        "a deletion is retried",
        MEMBERS,
        "an administrative operation at a coordinator is recorded",
      ],
    ],
  },
  {
    source,
    title: "Committed offsets",
    rows: [
      ["the level is raised while", BROKERS, GO_ON],
      ["a partition receives no writes", BROKERS, GO_ON],
      ["a crash interrupts", POSITIONS, "an import that a change of leader interrupts"],
      ["two brokers act as leader", POSITIONS, "commits of many partitions are one entry"],
      ["coordinators import at", BROKERS, GO_ON],
      ["the topic partition has", POSITIONS, AS_BEFORE],
      ["a coordinator partition has", POSITIONS, "a coordinator that resumes from an older state"],
      ["a group is deleted", BROKERS, FORGET],
      ["a topic is deleted", BROKERS, FORGET],
      ["an HTTP consumer misses", BROKERS, GO_ON],
    ],
  },
  {
    source,
    title: "Transactions",
    rows: [
      ["the application", TRANSACTIONS, "crash window: the client dies"],
      ["the coordinator before", TRANSACTIONS, `${DIES} before`],
      ["the coordinator after", TRANSACTIONS, `${DIES} after`],
      ["the response", TRANSACTIONS, "crash window: the answer to the entry"],
      ["a partition's leader", TRANSACTIONS, "crash window: a partition has no leader"],
      ["the topic", TRANSACTIONS, "a deleted topic counts as closed"],
      ["a member of the group", TRANSACTIONS, "offsets of a transaction take effect when"],
      ["a coordinator partition", TRANSACTIONS, "a coordinator partition gives its ids"],
      ["the outcome for pending", TRANSACTIONS, "pending offsets whose outcome"],
    ],
  },
  {
    source,
    title: "Dispatch rounds",
    rows: [
      ["a worker dies", COORDINATOR, "jobs of an unresponsive worker go to others"],
      ["the leader dies", COORDINATOR, "jobs of an unresponsive worker go to others"],
      ["a deposed leader keeps", WORK, "a leader that is cut off renews no lease"],
      ["the leader stalls", WORK, "a stall of the leader expires no lease"],
      ["an entry or its response", COORDINATOR, "every job is finished, none has two workers"],
      ["a response to a worker", WORK, "jobs in a lost response"],
      ["a crash occurs between", WORK, "a dead letter whose completion is not recorded"],
      ["a dead letter is refused", WORK, "a dead job that cannot be copied stays"],
      ["retention deletes", WORK, "jobs that retention has deleted"],
      ["a topic is deleted", WORK, "a recreated topic starts afresh"],
      ["a partition has an unclean", WORK, "offsets that a recovery has skipped"],
      ["a share partition has", WORK, "a full table takes no new job"],
    ],
  },
];
