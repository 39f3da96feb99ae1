/**
 * This lesson shows why a leader must check its lease against the clock before each local read. The
 * action `ask` sends a command to a specific node (see `../actions.ts`). The response to a stored
 * command is `word N`.
 */

import { after, immediately, type Lesson, newLeader, onClientLine } from "../director.ts";

export const lease: Lesson = {
  title: "A lease and a pause",
  summary: "A leader with a lease answers reads locally. Then its process is paused for too long.",
  source: "thesis 6.4.1",
  plan: { system: "log", nodes: 3, seed: 1, leases: true },
  mistake: "trusts-old-lease",
  chapters: [
    {
      title: "Reads without messages",
      text: "A leader with a lease answers reads locally, because no other leader can commit " +
        "anything until the lease expires. The second cluster trusts its lease without " +
        "checking the clock again. The leader will commit x. Then its process is paused and " +
        "its links are cut.",
      cues: [
        newLeader("old", ["send x"]),
        onClientLine("x: word", ["pause {old}", "isolate {old}"]),
        newLeader("new", ["ask {new} y"]),
        onClientLine("y: word"),
      ],
    },
    {
      title: "The old leader wakes up",
      text: "{new} is now the leader and has committed y. {old} resumes without noticing that " +
        "time has passed. The first thing that it receives is a read from a client.",
      question: {
        prompt: "What may it answer?",
        options: ["x, which is all that it has", "Nothing, because its lease has expired"],
        right: 1,
        because: "y was committed before the read began, so a response without y would be stale.",
      },
      cues: [immediately(["ask {old} read"]), after(120, ["resume {old}"]), after(400)],
    },
    {
      title: "Check the clock, then answer",
      text: "In the second cluster the client has read only x, which is stale. The correct " +
        "implementation compares its lease with the clock at the moment when it answers. " +
        "{old} therefore has to contact a majority, which it cannot reach, and the client " +
        "tries another node.",
      cues: [],
    },
  ],
};
