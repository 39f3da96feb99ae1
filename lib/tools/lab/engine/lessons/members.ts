import type { Lesson } from "../director.ts";

export const members: Lesson = {
  title: "Changing the members",
  summary: "From five members to three, while commands arrive.",
  source: "paper 6",
  plan: { system: "log", nodes: 5, seed: 1 },
  chapters: [
    {
      title: "Not all at once",
      text: "The cluster shall shrink to n1, n2 and n3. The nodes cannot all switch at the same " +
        "moment. If each switched alone, three of the old five and two of the new three could " +
        "elect a leader each.",
      question: {
        ask: "Whose agreement counts during the change?",
        options: [
          "A majority of the old members",
          "A majority of the new members",
          "A majority of both, each by itself",
        ],
        right: 2,
        because: "Then neither side can decide anything without the other.",
      },
      cues: [
        { when: ({ leader }) => leader !== null, act: ["members n1 n2 n3"] },
        {
          when: (scene) =>
            scene.nodes.some((name) => (scene.status(name)?.membership.outgoing.length ?? 0) > 0),
        },
      ],
    },
    {
      title: "Two majorities",
      text: "The new entry names the old members and the new ones. It counts from the moment it " +
        "is in a log, committed or not. A leader that is not among the new members goes on until " +
        "the change is done.",
      cues: [
        {
          when: (scene) => {
            const membership = scene.status(scene.leader ?? "")?.membership;
            return membership?.voters.length === 3 && membership.outgoing.length === 0 &&
              scene.passedMs > 500;
          },
        },
      ],
    },
    {
      title: "Three members",
      text: (scene) =>
        `${scene.leader ?? "The leader"} leads three members. Two of them are a majority now. ` +
        "The other nodes receive nothing more and may be switched off. Crash one member and send " +
        "a command: it still works.",
      cues: [],
    },
  ],
};
