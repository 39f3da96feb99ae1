/**
 * This lesson reproduces figure 8 of the Raft paper, in which an entry on a majority of nodes is
 * still not committed. `../actions.ts` describes the actions, such as `power` (cut the power) and
 * `ask` (send a command to a specific node).
 */

import { after, immediately, type Lesson, type Scene } from "../director.ts";

/** Returns the alias among `candidates` whose node is the leader, or undefined. */
function leaderAmong(scene: Scene, ...candidates: readonly string[]): string | undefined {
  return candidates.find((alias) => scene.status(scene.nodeOf(alias))?.role === "leader");
}

/** Swaps the nodes of two aliases. */
function swap({ aliases }: Scene, alias: string, other: string): void {
  const [first, second] = [aliases.get(alias)!, aliases.get(other)!];
  aliases.set(alias, second);
  aliases.set(other, first);
}

function lastIndex(scene: Scene, alias: string): number {
  return scene.status(scene.nodeOf(alias))?.synced ?? 0;
}

/**
 * The aliases follow the figure. S1 and S2 have the command `x`, and S5 has a different entry at
 * the same index.
 */
export const oldTerm: Lesson = {
  title: "An entry of an old term",
  summary:
    "A majority has an entry, and yet it is not committed. A second cluster wrongly commits " +
    "it by counting replicas.",
  source: "paper 5.4.2, figure 8",
  plan: { system: "log", nodes: 5, seed: 1 },
  mistake: "counts-old-terms",
  chapters: [
    {
      title: "An entry on two disks",
      text: "This is figure 8 of the Raft paper, on two clusters at once. The first runs the " +
        "correct implementation. The second commits entries of old terms by counting their " +
        "replicas. First, a leader replicates x to only one follower and then loses power.",
      cues: [
        {
          when: (scene) => scene.nodes.every((name) => scene.status(name)?.commit === 1),
          act: (scene) => {
            scene.aliases.set("s1", scene.leader!);
            ["s2", "s3", "s4", "s5"].forEach((alias, at) => {
              scene.aliases.set(alias, scene.others("s1")[at]);
            });
            return ["cut {s1} {s3}", "cut {s1} {s4}", "cut {s1} {s5}", "ask {s1} x"];
          },
        },
        { when: (scene) => lastIndex(scene, "s2") >= 2, act: ["power {s1}", "isolate {s2}"] },
      ],
    },
    {
      title: "Another leader, another entry",
      text: "x is on the disks of {s1}, which is down, and of {s2}, which is disconnected. The " +
        "other three nodes will elect a new leader. That leader writes its own first entry " +
        "at the same index as x, and loses power before it can replicate it.",
      cues: [
        {
          when: (scene) => leaderAmong(scene, "s3", "s4", "s5") !== undefined,
          act: (scene) => {
            swap(scene, leaderAmong(scene, "s3", "s4", "s5")!, "s5");
            return ["isolate {s5}"];
          },
        },
        {
          when: (scene) => lastIndex(scene, "s5") >= 2,
          act: [
            "power {s5}",
            "start {s1}",
            "rejoin {s1}",
            "rejoin {s2}",
            "cut {s1} {s4}",
            "cut {s2} {s4}",
          ],
        },
        {
          when: (scene) =>
            leaderAmong(scene, "s1", "s2") !== undefined && lastIndex(scene, "s3") >= 2,
          act: (scene) => {
            swap(scene, leaderAmong(scene, "s1", "s2")!, "s1");
            return ["mute {s1} {s3}"];
          },
        },
        // Wait for the response of S3, after which the leader knows that a majority has x.
        after(100),
      ],
    },
    {
      title: "Three of five disks have x",
      text: "{s1} is now the leader and has replicated x to {s3}. Three of five disks have x, " +
        "which is an entry of an earlier term. Compare x in the two clusters.",
      question: {
        prompt: "Which node can still remove x?",
        none: "None, x is committed",
        right: "s5",
        because: "Its last entry has a higher term than x, so a majority can vote for it. Only a " +
          "committed entry of the current leader's own term would prevent that.",
      },
      cues: [
        immediately(["power {s1}", "isolate {s2}", "start {s5}", "rejoin {s5}", "cut {s5} {s2}"]),
        { when: (scene) => scene.leader === scene.nodeOf("s5") && scene.elapsedMs > 300 },
      ],
    },
    {
      title: "x is gone",
      text: "{s5} won the election and replaced x. In the first cluster that is harmless, " +
        "because no client received a success response for x. The second cluster had " +
        "committed and applied x, and then elected a leader that lacked it. The simulator " +
        "stopped that run at the violation.",
      cues: [],
    },
  ],
};
