import { after, atOnce, type Cue, type Lesson, type Scene } from "../director.ts";

/** The voters that a candidate does not reach: each gets one vote beside its own. */
const LOST: Readonly<Record<string, readonly string[]>> = { n1: ["n2", "n4"], n2: ["n1", "n3"] };

/** A candidate whose requests are not yet lost; null: there is none. */
function newCandidate({ cast, status }: Scene): string | null {
  const isNew = (name: string) => !cast.has(name) && status(name)?.role === "candidate";
  return Object.keys(LOST).find(isNew) ?? null;
}

export const splitVote: Lesson = {
  title: "A split vote",
  summary: "Two candidates at the same moment, and neither gets a majority.",
  source: "paper 5.2",
  plan: { system: "log", nodes: 4, seed: 1 },
  chapters: [
    {
      title: "Two timers run out together",
      text: "Four nodes, so a majority is three. The election timers of n1 and n2 will run out " +
        "at the same moment. Each votes for itself and asks the others. Some requests will be " +
        "lost.",
      question: {
        ask: "n1 gets the vote of n3, and n2 gets the vote of n4. Who leads?",
        none: "No node",
        right: null,
        because: "Each has two of four votes. A term may end without a leader, but never with two.",
      },
      cues: [
        after(500, ["timeout n1", "timeout n2"]),
        // The requests of a candidate leave when its own vote is on the disk, so there is time.
        ...Array.from({ length: 2 }, (): Cue => ({
          when: (scene) => newCandidate(scene) !== null,
          act: (scene) => {
            const candidate = newCandidate(scene)!;
            scene.cast.set(candidate, candidate);
            return LOST[candidate].map((voter) => `mute ${candidate} ${voter}`);
          },
        })),
        {
          when: (scene) =>
            ["n1", "n2"].every((name) => scene.votesOf(name) === 2) && scene.passedMs > 50,
        },
      ],
    },
    {
      title: "Two votes each",
      text: "n1 and n2 have two votes each, and a vote is given once in a term. The links work " +
        "again from now on.",
      question: {
        ask: "What ends the deadlock?",
        options: [
          "The voters change their minds",
          "An operator has to choose",
          "Another timer runs out first, and a new term begins",
        ],
        right: 2,
        because: "Every wait is drawn again. Soon one node asks long enough before the others do.",
      },
      cues: [
        atOnce((scene) => scene.nodes.map((name) => `rejoin ${name}`)),
        {
          when: ({ leader }) => leader !== null,
          act: (scene) => {
            scene.cast.set("leader", scene.leader!);
            return [];
          },
        },
      ],
    },
    {
      title: "A later term decides",
      text: (scene) =>
        `{leader} leads term ${scene.status(scene.actor("leader"))?.term}. Random timeouts are ` +
        "all that Raft needs against split votes. Four nodes also survive no more failures than " +
        "three do: clusters have odd sizes for that reason.",
      cues: [],
    },
  ],
};
