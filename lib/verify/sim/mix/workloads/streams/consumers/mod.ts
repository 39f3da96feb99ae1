/** This module declares the workload `consumers`, in which groups and single readers read a topic. */

import type { Prng } from "../../../../../../base/prng.ts";
import { counted } from "../../../../../../base/text/units.ts";
import type { ResetTarget } from "../../../../../../client/consumer/group_offsets.ts";
import { actionsOf, type Workload } from "../../../workload.ts";
import { drawContent, drawStream } from "../messages.ts";
import { Consumers, GROUPS, type Settings, type Via } from "./running.ts";

const REQUESTS = {
  library: ["broker.fetch", "broker.claim", "broker.commit", "groups.request"],
  kafka: ["JoinGroup", "SyncGroup", "OffsetCommit", "OffsetFetch", "Fetch"],
};

const action = actionsOf<Settings, Consumers>();

function drawGroup(random: Prng, { members }: Settings) {
  return { via: random.pick(members), stopMs: random.pick([0, 100, 1_500, 1_500]) };
}

function groupText({ via, stopMs }: { via: Via; stopMs: number }): string {
  return `the group ${GROUPS[via]}${stopMs > 0 ? ", after stopping its members" : ""}`;
}

export const consumers: Workload<Settings, Consumers> = {
  name: "consumers",
  summary: "consumer groups and single readers read a topic",
  programs: ["consumer"],
  requestsOf: ({ members }) => [...new Set(members)].flatMap((via) => REQUESTS[via]),
  plan(random, draft) {
    const frontEnds = draft.frontEndsAmong(["library", "kafka"]);
    return {
      topic: drawStream(random, draft).name,
      members: Array.from({ length: random.between(1, 3) }, () => random.pick(frontEnds)),
    };
  },
  describe: ({ topic, members }) => `members of groups (${members.join(", ")}) consume ${topic}`,
  traits: ({ members }) => [...new Set(members)],
  start: (world, plan) => new Consumers(world, plan),
  actions: {
    publish: action({
      role: "client",
      summary: "a program sends messages to the topic of the consumers",
      weight: 3,
      draw: (random) => ({ count: random.between(1, 4), ...drawContent(random) }),
      describe: ({ count }) => `a program sends ${counted(count, "message")} to the consumers`,
      run: ({ count, key, bytes }, { sender }) => sender.sendMany(count, { key, bytes }),
    }),
    read_from: action({
      role: "client",
      summary: "a program reads a partition from some offset on",
      draw: (random) => ({ number: random.below(12), place: random.pick([0, random.next()]) }),
      describe: ({ place }) => `a program reads a partition from ${Math.floor(100 * place)} % on`,
      run: ({ number, place }, running) => running.read(number, place),
    }),
    reset_consumers: action({
      role: "operator",
      summary: "the offsets of a consumer group are reset",
      atMost: 3,
      draw: (random, _, settings) => ({
        ...drawGroup(random, settings),
        to: random.pick<ResetTarget>([
          { kind: "earliest" },
          { kind: "earliest" },
          { kind: "latest" },
          { kind: "before_end", count: random.below(10) },
        ]),
      }),
      describe: (fields) => `the operator resets to "${fields.to.kind}" ${groupText(fields)}`,
      run: ({ via, to, stopMs }, running) => running.rewind(via, to, stopMs),
    }),
    delete_consumers: action({
      role: "operator",
      summary: "a consumer group is deleted",
      atMost: 3,
      draw: (random, _, settings) => drawGroup(random, settings),
      describe: (fields) => `the operator deletes ${groupText(fields)}`,
      run: ({ via, stopMs }, running) => running.rewind(via, null, stopMs),
    }),
  },
};
