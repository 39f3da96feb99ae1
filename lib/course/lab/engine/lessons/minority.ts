/**
 * This lesson shows that a leader on the minority side of a network partition cannot commit. The
 * action `ask` sends a command to a specific node (see `../actions.ts`). The response to a stored
 * command is `word N`.
 */

import { immediately, type Lesson, newLeader, onClientLine } from "../director.ts";

export const minority: Lesson = {
  title: "A leader in a minority",
  summary: "The network splits. The old leader is on the smaller side.",
  source: "paper 5.2, thesis 6.2",
  plan: { system: "log", nodes: 5, seed: 1 },
  chapters: [
    {
      title: "The network will split",
      text: "A leader will be elected. Then the network splits into groups of two and three " +
        "nodes, with the leader in the smaller group. A client that can still reach the old " +
        "leader sends it x.",
      question: {
        prompt: "What response does the client get from the old leader?",
        options: [
          "None, because x cannot be committed there",
          "x is stored",
          "x is stored provisionally",
        ],
        right: 0,
        because: "Two of five nodes are not a majority. The entry can sit in their logs, but it " +
          "is not committed.",
      },
      cues: [
        newLeader("old", (scene) => {
          scene.aliases.set("friend", scene.others("old")[0]);
          const minoritySide = [scene.nodeOf("old"), scene.nodeOf("friend")];
          const cuts = minoritySide.flatMap((from) =>
            scene.others("old", "friend").map((to) => `cut ${from} ${to}`)
          );
          return [...cuts, "ask {old} x"];
        }),
        newLeader("new", ["ask {new} y"]),
        onClientLine("y: word"),
      ],
    },
    {
      title: "The majority continues",
      text: "{new} leads the larger side, and y is committed. {old} had no responses from a " +
        "majority for an election timeout and has stepped down. Next, the network is " +
        "repaired.",
      question: {
        prompt: "What happens to x?",
        options: [
          "It is stored after y",
          "The client has to delete it",
          "It is removed from the logs",
        ],
        right: 2,
        because: "The new leader's log takes precedence. The client never received a success " +
          "response for x.",
      },
      cues: [
        immediately((scene) => scene.nodes.map((name) => `rejoin ${name}`)),
        {
          when: (scene) => {
            const leaderCommitIndex = scene.status(scene.nodeOf("new"))?.commit;
            return scene.elapsedMs > 300 &&
              scene.nodes.every((name) => scene.status(name)?.commit === leaderCommitIndex);
          },
        },
      ],
    },
    {
      title: "One history",
      text: "All logs are identical and contain y. The two sides could never both commit, " +
        "because any two majorities of the same five nodes share a node.",
      cues: [],
    },
  ],
};
