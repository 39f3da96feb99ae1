/** These mutants leave leaderships on a server that cannot do a leader's work. */

import type { Mutant } from "./mutant.ts";

const FITNESS = "lib/consensus/multiraft/health/leader_fitness.ts";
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
    name: "full-disk-keeps-leaderships",
    file: FITNESS,
    find: "isInFullMinority = this.space.isFull &&",
    put: "isInFullMinority = false &&",
    breaks: "A server with a full disk keeps leading coordinators, the store and the managers.",
    killers: diskKillers,
    filter: "with a spare file",
  },
  {
    name: "full-coordinator-ignores-other-disks",
    file: "lib/broker/space/group_space.ts",
    find: "return hasMoreRoom ? roomBytes",
    put: "return false ? roomBytes",
    breaks: "A coordinator with a full disk discards results until its leadership has moved.",
    killers: ["tests/broker/full_coordinator_test.ts"],
  },
];
