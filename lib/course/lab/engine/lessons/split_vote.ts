/** This lesson shows a split vote, and how random election timeouts resolve it. */

import { after, type Cue, immediately, type Lesson, type Scene } from "../director.ts";

/**
 * The voters that each candidate cannot reach. Each candidate therefore gets only one vote besides
 * its own.
 */
const UNREACHABLE_VOTERS: Readonly<Record<string, readonly string[]>> = {
  n1: ["n2", "n4"],
  n2: ["n1", "n3"],
};

/** Returns a candidate whose links have not been cut yet, or null if there is none. */
function newCandidate({ aliases, status }: Scene): string | null {
  const isNew = (name: string) => !aliases.has(name) && status(name)?.role === "candidate";
  return Object.keys(UNREACHABLE_VOTERS).find(isNew) ?? null;
}

export const splitVote: Lesson = {
  title: "A split vote",
  summary: "Two nodes become candidates at the same moment, and neither gets a majority.",
  source: "paper 5.2",
  plan: { system: "log", nodes: 4, seed: 1 },
  chapters: [
    {
      title: "Two timers expire together",
      text: "There are four nodes, so a majority is three. The election timers of n1 and n2 will " +
        "expire at the same moment. Each votes for itself and requests the other votes. Some " +
        "requests will be lost.",
      question: {
        prompt: "n1 gets the vote of n3, and n2 gets the vote of n4. Who leads?",
        none: "No node",
        right: null,
        because: "Each has two of four votes. A term may end without a leader, but never with two.",
      },
      cues: [
        after(500, ["timeout n1", "timeout n2"]),
        // A candidate sends its requests only after its own vote is on disk, so there is time to
        // cut the links.
        ...Array.from({ length: 2 }, (): Cue => ({
          when: (scene) => newCandidate(scene) !== null,
          act: (scene) => {
            const candidate = newCandidate(scene)!;
            scene.aliases.set(candidate, candidate);
            return UNREACHABLE_VOTERS[candidate].map((voter) => `mute ${candidate} ${voter}`);
          },
        })),
        {
          when: (scene) =>
            ["n1", "n2"].every((name) => scene.votesOf(name) === 2) && scene.elapsedMs > 50,
        },
      ],
    },
    {
      title: "Two votes each",
      text: "n1 and n2 have two votes each, and a node votes only once per term. Next, the links " +
        "are restored.",
      question: {
        prompt: "What ends the deadlock?",
        options: [
          "The voters change their minds",
          "An operator has to choose",
          "A timer expires, and a new term begins",
        ],
        right: 2,
        because:
          "Each timeout is chosen at random again. Soon one node requests votes well before " +
          "the others.",
      },
      cues: [
        immediately((scene) => scene.nodes.map((name) => `rejoin ${name}`)),
        {
          when: ({ leader }) => leader !== null,
          act: (scene) => {
            scene.aliases.set("leader", scene.leader!);
            return [];
          },
        },
      ],
    },
    {
      title: "A later term decides",
      text: (scene) =>
        `{leader} leads term ${scene.status(scene.nodeOf("leader"))?.term}. Random timeouts ` +
        "are all that Raft needs to resolve split votes. Note that four nodes tolerate no " +
        "more failures than three, which is why clusters have an odd size.",
      cues: [],
    },
  ],
};
