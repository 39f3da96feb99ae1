import { atOnce, type Lesson, newLeader, onClientLine } from "../director.ts";

export const minority: Lesson = {
  title: "A leader in a minority",
  summary: "The network splits. The old leader is on the smaller side.",
  source: "paper 5.2, thesis 6.2",
  plan: { system: "log", nodes: 5, seed: 1 },
  chapters: [
    {
      title: "The network will split",
      text: "There will be a leader. Then the network splits, two nodes here and three there, " +
        "and the leader is one of the two. A client that still reaches the old leader sends it x.",
      question: {
        ask: "What does the client hear from the old leader?",
        options: ["Nothing, for x cannot be committed there", "x is stored", "x is stored for now"],
        right: 0,
        because:
          "Two of five are no majority. The entry may wait in their logs, but it does not count.",
      },
      cues: [
        newLeader("old", (scene) => {
          scene.cast.set("friend", scene.others("old")[0]);
          const here = [scene.actor("old"), scene.actor("friend")];
          const cuts = here.flatMap((from) =>
            scene.others("old", "friend").map((to) => `cut ${from} ${to}`)
          );
          return [...cuts, "ask {old} x"];
        }),
        newLeader("new", ["ask {new} y"]),
        onClientLine("y: word"),
      ],
    },
    {
      title: "Three go on",
      text: "{new} leads the larger side, and y is stored. {old} has heard no majority for an " +
        "election timeout and no longer leads. Now the network heals.",
      question: {
        ask: "What becomes of x?",
        options: [
          "It is stored after y",
          "The client has to delete it",
          "It is removed from the logs",
        ],
        right: 2,
        because: "The new leader's log decides. The client never got an answer that x is stored.",
      },
      cues: [
        atOnce((scene) => scene.nodes.map((name) => `rejoin ${name}`)),
        {
          when: (scene) => {
            const end = scene.status(scene.actor("new"))?.commit;
            return scene.passedMs > 300 &&
              scene.nodes.every((name) => scene.status(name)?.commit === end);
          },
        },
      ],
    },
    {
      title: "One history",
      text: "All logs are equal, and y is in all of them. At no moment could both sides store " +
        "something: two majorities of the same five nodes always share one.",
      cues: [],
    },
  ],
};
