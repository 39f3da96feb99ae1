import { after, type Lesson, newLeader } from "../director.ts";

export const election: Lesson = {
  title: "Electing a leader",
  summary: "Five nodes start as equals. One of them has to lead.",
  source: "paper 5.2",
  plan: { system: "log", nodes: 5, seed: 1 },
  chapters: [
    {
      title: "No leader yet",
      text: "Five nodes have just started. The ring around each node is its election timer. " +
        "Every timer has another length, drawn at random. A node whose timer runs out asks the " +
        "others for their votes.",
      question: {
        ask: "Which node will lead?",
        none: "None of them",
        right: "first",
        because:
          "Its timer ran out first. So it asked before any other, and a node votes once in a term.",
      },
      cues: [newLeader("first")],
    },
    {
      title: "A leader, and its heartbeats",
      text: "{first} has votes from a majority and leads. Its heartbeats restart the timers of " +
        "the others before any of them runs out. Now the leader will lose its power.",
      question: {
        ask: "When do the others notice?",
        options: ["At once", "When the first of their timers runs out", "When a client complains"],
        right: 1,
        because:
          "A dead machine says nothing. Only its silence can be noticed, and that takes time.",
      },
      cues: [after(400, ["power {first}"]), newLeader("second")],
    },
    {
      title: "A new term",
      text: "{second} leads the next term. Terms never go back, so the two leaders can be " +
        "distinguished. {first} starts again now.",
      question: {
        ask: "What will the old leader do when it is back?",
        options: ["Follow the new leader", "Lead again", "Ask for a new election"],
        right: 0,
        because:
          "The heartbeat that it receives has a higher term than its own. A higher term wins.",
      },
      cues: [
        after(300, ["start {first}"]),
        {
          when: (scene) =>
            scene.status(scene.actor("first"))?.leader != null && scene.passedMs > 600,
        },
      ],
    },
    {
      title: "That is an election",
      text: "Click any node, message or log entry to see why it is there. Crash nodes, cut links " +
        "and watch which node leads. With three of five nodes gone, none can.",
      cues: [],
    },
  ],
};
