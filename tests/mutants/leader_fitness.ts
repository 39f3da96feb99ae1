/** These mutants leave leaderships on a server that cannot do a leader's work, or hide its fault. */

import type { Mutant } from "./mutant.ts";

const FITNESS = "lib/consensus/multiraft/leader_fitness.ts";
const SPACE = "lib/queue/coordinator/service/step_space.ts";
const linkKillers = ["tests/server/broken_link_slow_test.ts"];
const diskKillers = ["tests/server/unfit_disk_slow_test.ts"];

export const leaderFitnessMutants: readonly Mutant[] = [
  {
    name: "broken-link-keeps-leaderships",
    file: FITNESS,
    find: "linkCount * PENALTY.brokenLink",
    put: "0",
    breaks: "Queues whose coordinator and partition are led at the two ends of a link run no job.",
    killers: linkKillers,
    filter: "two followers",
  },
  {
    name: "unfit-server-gets-leaderships-back",
    file: FITNESS,
    find: " && this.penaltyOf(peer) <= this.latest.penalty",
    put: "",
    breaks: "Leaderships move back and forth for as long as a fault lasts.",
    killers: linkKillers,
    filter: "flaps",
  },
  {
    name: "relapse-is-forgotten",
    file: FITNESS,
    find: "2 * this.recoveryChecks",
    put: "this.recoveryChecks",
    breaks: "Every failure of a flapping link stops some queues again.",
    killers: linkKillers,
    filter: "flaps",
  },
  {
    name: "one-way-link-looks-whole",
    file: "lib/consensus/net/peers.ts",
    find: "this.isOneWay = isOneWay === true;",
    put: "",
    breaks: "A server that can dial a peer keeps leaderships that the peer cannot reach.",
    killers: linkKillers,
    filter: "refuses connections in one direction",
  },
  {
    name: "dead-peer-counts-as-broken-link",
    file: "lib/consensus/multiraft/broken_links.ts",
    find: " && (isHeard || running.has(peer))",
    put: "",
    breaks: "Every server reports a broken link while another is down.",
    killers: linkKillers,
    filter: "is not taken for",
  },
  {
    name: "manager-ignores-cut-off-broker",
    file: "lib/server/manager.ts",
    find: "for (const manager of broken) fitness!.recordLinkEnd(manager);",
    put: "",
    breaks: "A broker counts as dead because the managers' leader is the one that it cannot reach.",
    killers: linkKillers,
    filter: "separate",
  },
  {
    name: "older-leader-returns-leaderships",
    file: FITNESS,
    find: "return this.latest.penalty > 0 &&",
    put: "return false &&",
    breaks: "During an upgrade, leaderships keep returning to the ends of a broken link.",
    killers: linkKillers,
    filter: "third server",
  },
  {
    name: "older-broker-is-no-witness",
    file: "lib/queue/compat/broker/link_witnesses.ts",
    find: "absence.wasSeenLeading ||= follows",
    put: "follows",
    breaks: "During an upgrade, a broken link is taken for a server that is down.",
    killers: linkKillers,
    filter: "third server",
  },
  {
    name: "full-disk-keeps-leaderships",
    file: FITNESS,
    find: "? PENALTY.fullDisk : 0",
    put: "? 0 : 0",
    breaks: "A server with a full disk keeps leading coordinators, the store and the managers.",
    killers: diskKillers,
    filter: "with a spare file",
  },
  {
    name: "full-disks-move-leaderships",
    file: FITNESS,
    find: ">= this.space.roomBytes + SIGNIFICANT_ROOM_BYTES",
    put: "> 0",
    breaks: "When all disks fill up together, one server ends up leading everything.",
    killers: diskKillers,
    filter: "all disks",
  },
  {
    name: "full-coordinator-omits-results",
    file: SPACE,
    find: "Math.max(space.optionalRoomBytes(), space.othersRoomBytes())",
    put: "space.optionalRoomBytes()",
    breaks: "A result is discarded although a majority has room for it.",
    killers: diskKillers,
    filter: "survives",
  },
  {
    name: "slow-disk-keeps-leaderships",
    file: FITNESS,
    find: "? PENALTY.slowDisk : 0",
    put: "? 0 : 0",
    breaks: "A server with a slow disk loses and regains its leaderships over and over.",
    killers: diskKillers,
    filter: "very slow",
  },
];
