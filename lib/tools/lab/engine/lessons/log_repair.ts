import { atOnce, type Lesson, newLeader, onClientLine } from "../director.ts";

export const logRepair: Lesson = {
  title: "Repairing logs",
  summary:
    "One log misses entries and another has wrong ones. The leader makes both equal to its own.",
  source: "paper 5.3, figure 7",
  plan: { system: "log", nodes: 5, seed: 1 },
  chapters: [
    {
      title: "Two ways to fall behind",
      text: "Soon there will be a leader. One follower will then lose its power and miss " +
        "entries. The leader itself will be cut off, and still take two commands that it can " +
        "copy to no one.",
      cues: [
        newLeader("old", (scene) => {
          scene.cast.set("missing", scene.others("old")[0]);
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
      text: "{new} leads and has committed b and c with two others. Compare the logs. Now " +
        "{missing} starts again, and {old} is reachable again.",
      question: {
        ask: "Which node will lose entries?",
        none: "None of them",
        right: "old",
        because: "It had taken two commands that it could copy to no one. They were never " +
          "committed, and no client got an answer that they succeeded.",
      },
      cues: [
        atOnce(["rejoin {old}", "start {missing}"]),
        {
          when: (scene) => {
            const ends = scene.nodes.map((name) => scene.status(name)?.commit ?? 0);
            return ends.every((commit) => commit === ends[0]) && scene.passedMs > 300;
          },
        },
      ],
    },
    {
      title: "Equal again",
      text: "{new} looked for the last place where each log agreed with its own, and sent " +
        "everything after it. A leader never changes its own log. Click an entry to see which " +
        "disks have it.",
      cues: [],
    },
  ],
};
