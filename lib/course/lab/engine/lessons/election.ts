/** This lesson shows how Raft elects a leader, and how it replaces a leader that fails. */

import { after, type Lesson, newLeader } from "../director.ts";

export const election: Lesson = {
  title: "Electing a leader",
  summary: "Five nodes start as followers. One of them has to become the leader.",
  source: "paper 5.2",
  plan: { system: "log", nodes: 5, seed: 1 },
  chapters: [
    {
      title: "No leader yet",
      text: "Five nodes have just started. The ring around each node is its election timer. Each " +
        "timer has a different, random length. When a node's timer expires, it asks the " +
        "others for their votes.",
      question: {
        prompt: "Which node will lead?",
        none: "None of them",
        right: "first",
        because: "Its timer expired first, so it requested votes before any other node, and a " +
          "node votes only once per term.",
      },
      cues: [newLeader("first")],
    },
    {
      title: "A leader and its heartbeats",
      text: "{first} received votes from a majority and is the leader. Its heartbeats reset the " +
        "other nodes' timers before they expire. Next, the leader will lose power.",
      question: {
        prompt: "When do the others notice?",
        options: [
          "Immediately",
          "When the first of their timers expires",
          "When a client complains",
        ],
        right: 1,
        because: "A dead machine sends no messages. The others can only detect the missing " +
          "heartbeats, and that takes time.",
      },
      cues: [after(400, ["power {first}"]), newLeader("second")],
    },
    {
      title: "A new term",
      text: "{second} is the leader of the next term. Terms never decrease, so nodes can " +
        "distinguish the new leader from the old one. Next, {first} restarts.",
      question: {
        prompt: "What will the old leader do when it is back?",
        options: ["Follow the new leader", "Lead again", "Start a new election"],
        right: 0,
        because: "It receives a heartbeat with a higher term than its own, and a higher term " +
          "always wins.",
      },
      cues: [
        after(300, ["start {first}"]),
        {
          when: (scene) =>
            scene.status(scene.nodeOf("first"))?.leader != null && scene.elapsedMs > 600,
        },
      ],
    },
    {
      title: "Try it yourself",
      text: "Click any node, message or log entry for an explanation. Crash nodes, cut links and " +
        "watch which node becomes the leader. If three of the five nodes are down, no leader " +
        "can be elected.",
      cues: [],
    },
  ],
};
