import { type Lesson, newLeader, onClientLine } from "../director.ts";

export const exactlyOnce: Lesson = {
  title: "Exactly once",
  summary: "An answer is lost, and the client asks again. Was the money paid in twice?",
  source: "paper 8, thesis 6.3",
  plan: { system: "atm", nodes: 3, seed: 1 },
  mistake: "runs-repeats-again",
  chapters: [
    {
      title: "A lost answer",
      text: "This cluster is a bank. The client will pay 5.00 into the account of alice. The " +
        "leader stores the command, but its answer is lost. The second cluster does not remember " +
        "requests.",
      question: {
        ask: "What should the client do when no answer comes?",
        options: [
          "Give up: the money may be there or not",
          "Send a new request",
          "Send the same request again, under the same id",
        ],
        right: 2,
        because: "Only a repeat under the same id is recognised. A new request would pay in again.",
      },
      cues: [
        newLeader("leader", ["unheard {leader}", "send deposit alice 5"]),
        onClientLine("again", ["heard {leader}"]),
        onClientLine("5: alice", ["send balance alice"]),
        onClientLine("balance alice: alice"),
      ],
    },
    {
      title: "One effect",
      text: "The log has the command twice. In the first cluster the repeat found its id among " +
        "the answers and got the first answer again: alice has 5.00. In the second one she has " +
        "10.00. The ids are part of the replicated state and of its snapshots, so a new leader " +
        "has them, too.",
      cues: [],
    },
  ],
};
