/**
 * This lesson shows how request ids prevent a retried command from being applied twice. The action
 * `unheard` drops a node's responses to the client, and `heard` restores them (see
 * `../actions.ts`).
 */

import { type Lesson, newLeader, onClientLine } from "../director.ts";

export const exactlyOnce: Lesson = {
  title: "Exactly once",
  summary: "A response is lost, and the client retries. Was the money deposited twice?",
  source: "paper 8, thesis 6.3",
  plan: { system: "atm", nodes: 3, seed: 1 },
  mistake: "runs-repeats-again",
  chapters: [
    {
      title: "A lost response",
      text: "This cluster is a bank. The client will deposit 5.00 into the account of alice. The " +
        "leader commits the command, but its response is lost. The second cluster does not " +
        "remember request ids.",
      question: {
        prompt: "What should the client do when no response arrives?",
        options: [
          "Give up without knowing whether the money arrived",
          "Send a new request",
          "Send the same request again with the same id",
        ],
        right: 2,
        because:
          "Only a retry with the same id is recognised as a duplicate. A new request would " +
          "deposit the money again.",
      },
      cues: [
        newLeader("leader", ["unheard {leader}", "send deposit alice 5"]),
        onClientLine("again", ["heard {leader}"]),
        onClientLine("5: alice", ["send balance alice"]),
        onClientLine("balance alice: alice"),
      ],
    },
    {
      title: "Applied only once",
      text: "The log contains the command twice. The first cluster recognised the id of the " +
        "retry and returned the original response, so alice has 5.00. In the second cluster " +
        "she has 10.00. The ids are part of the replicated state and its snapshots, so a new " +
        "leader has them too.",
      cues: [],
    },
  ],
};
