import type { Cue, Lesson, Scene } from "../director.ts";

/** Index of the first entry that the leader still has; 0 without a leader. */
function firstOfLeader(scene: Scene): number {
  return scene.status(scene.leader ?? "")?.firstIndex ?? 0;
}

export const snapshot: Lesson = {
  title: "A snapshot for a late follower",
  summary: "The leader no longer has the entries that a follower needs.",
  source: "paper 7",
  plan: { system: "log", nodes: 3, seed: 1 },
  chapters: [
    {
      title: "A log cannot grow without end",
      text: "Each node stores its state from time to time and drops the entries that led to it. " +
        "One follower will be down while many commands arrive.",
      question: {
        ask: "The follower returns and asks for entry 3, which the leader has dropped. What now?",
        options: [
          "It receives the stored state, and then the entries after it",
          "It must start empty and hear all commands again",
          "It copies the files of another follower",
        ],
        right: 0,
        because: "The state after an entry contains all that the entries up to it did.",
      },
      cues: [
        {
          when: ({ leader }) => leader !== null,
          act: (scene) => {
            scene.cast.set("late", scene.others()[scene.leader === "n3" ? 1 : 2]);
            return ["power {late}", "burst 12"];
          },
        },
        // One burst after the other, until the leader has dropped the beginning of its log.
        ...Array.from({ length: 14 }, (): Cue => ({
          when: (scene) => scene.passedMs > 300 || firstOfLeader(scene) > 20,
          act: (scene) => firstOfLeader(scene) > 20 ? [] : ["burst 12"],
        })),
        { when: (scene) => firstOfLeader(scene) > 20, act: ["start {late}"] },
        {
          when: (scene) => {
            const [late, leader] = [scene.actor("late"), scene.leader ?? ""].map(scene.status);
            return late !== null && late.applied === leader?.applied;
          },
        },
      ],
    },
    {
      title: "State instead of history",
      text: (scene) =>
        `{late} has a snapshot in place of entries 1 to ${
          (scene.status(scene.actor("late"))?.firstIndex ?? 1) - 1
        }, and the entries after it. ` +
        "The file is complete and synced before it counts, so a crash in the middle costs nothing " +
        "but time.",
      cues: [],
    },
  ],
};
