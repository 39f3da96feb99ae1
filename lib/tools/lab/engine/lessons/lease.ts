import { after, atOnce, type Lesson, newLeader, onClientLine } from "../director.ts";

export const lease: Lesson = {
  title: "A lease and a pause",
  summary: "A leader answers reads alone for a while. Then its process is stopped for too long.",
  source: "thesis 6.4.1",
  plan: { system: "log", nodes: 3, seed: 1, leases: true },
  mistake: "trusts-old-lease",
  chapters: [
    {
      title: "Reads without messages",
      text: "A leader with a lease answers reads alone: until the lease ends, no other leader " +
        "can store anything. The second cluster trusts a lease without looking at the clock " +
        "again. The leader will store x. Then its process stops, and its links are cut.",
      cues: [
        newLeader("old", ["send x"]),
        onClientLine("x: word", ["pause {old}", "isolate {old}"]),
        newLeader("new", ["ask {new} y"]),
        onClientLine("y: word"),
      ],
    },
    {
      title: "The old leader wakes up",
      text: "{new} leads now and has stored y. {old} goes on without noticing that time has " +
        "passed. The first thing that it finds is a client that reads.",
      question: {
        ask: "What may it answer?",
        options: ["x, which is all that it has", "Nothing: its lease is over"],
        right: 1,
        because: "y was stored before the read began, so an answer without y would be wrong.",
      },
      cues: [atOnce(["ask {old} read"]), after(120, ["resume {old}"]), after(400)],
    },
    {
      title: "Look at the clock, then answer",
      text: "In the second cluster the client has read x alone: an answer that is no longer " +
        "true. The real core compares its lease with the clock at the moment of the answer. " +
        "{old} had to ask a majority, which it cannot reach, and the client goes on to another " +
        "node.",
      cues: [],
    },
  ],
};
