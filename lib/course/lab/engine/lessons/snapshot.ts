/** This lesson shows how a follower that has fallen far behind catches up from a snapshot. */

import type { Cue, Lesson, Scene } from "../director.ts";

/** Returns the index of the first entry that the leader still has, or 0 if there is no leader. */
function leaderFirstIndex(scene: Scene): number {
  return scene.status(scene.leader ?? "")?.firstIndex ?? 0;
}

export const snapshot: Lesson = {
  title: "A snapshot for a late follower",
  summary: "The leader no longer has the entries that a follower needs.",
  source: "paper 7",
  plan: { system: "log", nodes: 3, seed: 1 },
  chapters: [
    {
      title: "A log cannot grow forever",
      text: "From time to time, each node stores a snapshot of its state and discards the " +
        "entries that it covers. One follower will be down while many commands arrive.",
      question: {
        prompt: "The follower returns and needs entry 3, which the leader has discarded. What " +
          "happens?",
        options: [
          "It receives the snapshot, and then the entries after it",
          "It must start empty and receive all commands again",
          "It copies the files of another follower",
        ],
        right: 0,
        because: "A snapshot at an index contains the effects of all entries up to that index.",
      },
      cues: [
        {
          when: ({ leader }) => leader !== null,
          act: (scene) => {
            scene.aliases.set("late", scene.others()[scene.leader === "n3" ? 1 : 2]);
            return ["power {late}", "burst 12"];
          },
        },
        // Send bursts of commands until the leader has discarded the beginning of its log.
        ...Array.from({ length: 14 }, (): Cue => ({
          when: (scene) => scene.elapsedMs > 300 || leaderFirstIndex(scene) > 20,
          act: (scene) => leaderFirstIndex(scene) > 20 ? [] : ["burst 12"],
        })),
        { when: (scene) => leaderFirstIndex(scene) > 20, act: ["start {late}"] },
        {
          when: (scene) => {
            const [late, leader] = [scene.nodeOf("late"), scene.leader ?? ""].map(scene.status);
            return late !== null && late.applied === leader?.applied;
          },
        },
      ],
    },
    {
      title: "State instead of history",
      text: (scene) =>
        "{late} has a snapshot in place of entries 1 to " +
        `${(scene.status(scene.nodeOf("late"))?.firstIndex ?? 1) - 1}, and the entries ` +
        "after it. The snapshot takes effect only when its file is complete and synced, so " +
        "a crash during the transfer loses nothing but time.",
      cues: [],
    },
  ],
};
