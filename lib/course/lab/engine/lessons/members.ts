/** This lesson shows a membership change by joint consensus. */

import type { Lesson } from "../director.ts";

export const members: Lesson = {
  title: "Changing the members",
  summary: "The cluster shrinks from five members to three while commands arrive.",
  source: "paper 6",
  plan: { system: "log", nodes: 5, seed: 1 },
  chapters: [
    {
      title: "Not all at once",
      text: "The cluster is going to shrink to n1, n2 and n3. The nodes cannot all switch at the " +
        "same moment. If each switched on its own, three of the old five and two of the new " +
        "three could elect two different leaders.",
      question: {
        prompt: "Whose agreement counts during the change?",
        options: [
          "A majority of the old members",
          "A majority of the new members",
          "A majority of the old members and a majority of the new members",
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
      text: "The new entry lists both the old and the new members. It takes effect as soon as it " +
        "is in a log, even before it is committed. A leader that is not among the new " +
        "members continues until the change is complete.",
      cues: [
        {
          when: (scene) => {
            const membership = scene.status(scene.leader ?? "")?.membership;
            return membership?.voters.length === 3 && membership.outgoing.length === 0 &&
              scene.elapsedMs > 500;
          },
        },
      ],
    },
    {
      title: "Three members",
      text: (scene) =>
        `${scene.leader ?? "The leader"} leads three members, so two of them are now a ` +
        "majority. The other nodes receive no more messages and can be shut down. Crash " +
        "one member and send a command to see that the cluster still works.",
      cues: [],
    },
  ],
};
