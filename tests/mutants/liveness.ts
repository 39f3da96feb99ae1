/** These mutants affect how a node forwards commands, and what a member of the library reports. */

import type { Mutant } from "./mutant.ts";

const FORWARDING = ["tests/consensus/node/forwarding_test.ts"];
const LIVENESS = ["tests/apps/library/liveness_test.ts"];
const TRANSFER = ["tests/apps/library/transfer_test.ts"];

export const livenessMutants: readonly Mutant[] = [
  {
    name: "ended-leader-is-not-told",
    file: "lib/apps/library/member.ts",
    find: "this.isRunning ? known : null",
    put: "known",
    breaks: "The work of a leader that has stopped or failed goes on beside that of its successor.",
    killers: LIVENESS,
  },
  {
    name: "leader-is-reported-before-the-start",
    file: "lib/apps/library/member.ts",
    find: " || !this.hasStarted",
    put: "",
    breaks: "`onLeader` runs before its program has the node.",
    killers: LIVENESS,
  },
  {
    name: "silent-member-is-reachable",
    file: "lib/apps/library/reachability.ts",
    find: "process.peers.linkState(id)?.isWorking === true",
    put: "process.peers.hasConnection(id)",
    breaks: "A member without power looks reachable, because its connection stays open.",
    killers: LIVENESS,
  },
  {
    name: "window-ignores-bytes",
    file: "lib/consensus/node/group_service.ts",
    find: "this.window.acquire(endMs, bytes)",
    put: "this.window.acquire(endMs, 0)",
    breaks: "A burst of large commands queues up in the connections, and is sent again.",
    killers: FORWARDING,
  },
  {
    name: "window-admits-expiring-batches",
    file: "lib/consensus/node/session_window.ts",
    find: "if (bytes < LARGE_BYTES) return true;",
    put: "if (bytes > 0) return true;",
    breaks: "Under overload, a link carries only commands that have already failed.",
    killers: ["tests/apps/library/slow_links_test.ts"],
  },
  {
    name: "window-never-measures-again",
    file: "lib/consensus/node/session_window.ts",
    find: "this.admit(probe);",
    put: "return;",
    breaks: "After one pause, a burst fails on an idle link.",
    killers: ["tests/consensus/node/session_window_test.ts"],
  },
  {
    name: "stop-ignores-turns",
    file: "lib/apps/library/snapshot_scheduler.ts",
    find: "await turns.ask(true)",
    put: "null as string | null",
    breaks: "A stopping member blocks beside another, and the cluster pauses.",
    killers: ["tests/apps/library/snapshot_turns_test.ts"],
  },
  {
    name: "stopping-members-wait-for-each-other",
    file: "lib/apps/library/turn_queue.ts",
    find: "isLast && this.turn?.isLast",
    put: "false",
    breaks: "Members that stop together wait for turns that protect nothing.",
    killers: ["tests/apps/library/snapshot_turns_test.ts"],
  },
  {
    name: "forwarding-timeout-never-grows",
    file: "lib/consensus/node/forwarding.ts",
    find: "2 * timeoutMs",
    put: "timeoutMs",
    breaks: "A command that needs longer than the timeout is sent again until its deadline.",
    killers: FORWARDING,
  },
  {
    name: "forwarding-waits-for-old-leader",
    file: "lib/consensus/node/group_service.ts",
    find: "    replica.onLeaderKnown = this.forwarding.follow;\n",
    put: "",
    breaks: "After a failover, a command waits for its timeout at the old leader.",
    killers: ["tests/apps/library/slow_links_test.ts"],
  },
  {
    name: "queued-entries-count-as-lost",
    file: "lib/consensus/raft/replication.ts",
    find: "progress.inflightBytes >= BACKLOG_BYTES",
    put: "false",
    breaks: "On a slow link, the leader sends its backlog again, and then loses its quorum.",
    killers: ["tests/apps/library/slow_links_test.ts"],
  },
  {
    name: "lost-backlog-is-never-sent-again",
    file: "lib/consensus/raft/replication.ts",
    find: "oldest.overtakenMs ??= core.nowMs;",
    put: "oldest.overtakenMs = core.nowMs;",
    breaks: "A follower never receives large entries that were lost at the end of a burst.",
    killers: ["tests/consensus/raft/retransmission_test.ts"],
  },
  {
    name: "transfer-is-repeated",
    file: "lib/apps/library/transfer.ts",
    find: "[startedTerm, mayHaveStarted] = [term, true];",
    put: "mayHaveStarted = true;",
    breaks: "A transfer to a member that hangs blocks all commands for seconds.",
    killers: TRANSFER,
  },
  {
    name: "start-needs-more-than-it-says",
    file: "lib/consensus/storage/disks/needed_space.ts",
    find: "bytes + MARGIN_BYTES",
    put: "MARGIN_BYTES",
    breaks: "A start fails again after the amount that it named has been freed.",
    killers: ["tests/apps/library/start_test.ts"],
  },
];
