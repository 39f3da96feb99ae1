/**
 * This lesson shows how a leader repairs logs that lack entries or contain conflicting ones. The
 * action `power` cuts a node's power, and `ask` sends a command to a specific node (see
 * `../actions.ts`). The response to a stored command is `word N`.
 */

import { immediately, type Lesson, newLeader, onClientLine } from "../director.ts";

export const logRepair: Lesson = {
  title: "Repairing logs",
  summary: "One log lacks entries and another has conflicting ones. The leader makes both match " +
    "its own.",
  source: "paper 5.3, figure 7",
  plan: { system: "log", nodes: 5, seed: 1 },
  chapters: [
    {
      title: "Two ways to fall behind",
      text: "A leader will be elected shortly. One follower will then lose power and miss " +
        "entries. The leader itself will be disconnected, but will still accept two commands " +
        "that it cannot replicate.",
      cues: [
        newLeader("old", (scene) => {
          scene.aliases.set("missing", scene.others("old")[0]);
          return ["send a"];
        }),
        onClientLine("a: word", [
          "power {missing}",
          "isolate {old}",
          "ask {old} wrong1",
          "ask {old} wrong2",
        ]),
        newLeader("new", ["send b", "send c"]),
        onClientLine("c: word"),
      ],
    },
    {
      title: "Three kinds of logs",
      text: "{new} is the leader and has committed b and c together with two other nodes. " +
        "Compare the logs. Next, {missing} restarts and {old} is reconnected.",
      question: {
        prompt: "Which node will lose entries?",
        none: "None of them",
        right: "old",
        because:
          "It accepted two commands that it could not replicate. They were never committed, " +
          "and no client received a success response for them.",
      },
      cues: [
        immediately(["rejoin {old}", "start {missing}"]),
        {
          when: (scene) => {
            const commitIndexes = scene.nodes.map((name) => scene.status(name)?.commit ?? 0);
            return commitIndexes.every((commit) => commit === commitIndexes[0]) &&
              scene.elapsedMs > 300;
          },
        },
      ],
    },
    {
      title: "The logs match again",
      text: "{new} found the last index at which each log matched its own, and sent all entries " +
        "after it. A leader never overwrites its own log. Click an entry to see which disks " +
        "have it.",
      cues: [],
    },
  ],
};
