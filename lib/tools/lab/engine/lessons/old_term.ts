import { after, atOnce, type Lesson, type Scene } from "../director.ts";

/** The one of some actors that leads, or undefined. */
function leading(scene: Scene, ...parts: readonly string[]): string | undefined {
  return parts.find((part) => scene.status(scene.actor(part))?.role === "leader");
}

/** Gives the actor `part` the role `other`, and the other way round. */
function swap({ cast }: Scene, part: string, other: string): void {
  const [first, second] = [cast.get(part)!, cast.get(other)!];
  cast.set(part, second);
  cast.set(other, first);
}

function lastIndex(scene: Scene, part: string): number {
  return scene.status(scene.actor(part))?.synced ?? 0;
}

/** Actors are called as in the figure: S1 and S2 have x, S5 has another entry. */
export const oldTerm: Lesson = {
  title: "An entry of an old term",
  summary: "A majority holds an entry, and yet it is not committed. Beside it, a core that counts.",
  source: "paper 5.4.2, figure 8",
  plan: { system: "log", nodes: 5, seed: 1 },
  mistake: "counts-old-terms",
  chapters: [
    {
      title: "An entry on two disks",
      text: "This is figure 8 of the paper, on two clusters at once. The first one runs the real " +
        "core. The second one counts copies of old entries. To begin with, a leader copies x to " +
        "one follower only, and loses its power.",
      cues: [
        {
          when: (scene) => scene.nodes.every((name) => scene.status(name)?.commit === 1),
          act: (scene) => {
            scene.cast.set("s1", scene.leader!);
            ["s2", "s3", "s4", "s5"].forEach((part, at) => {
              scene.cast.set(part, scene.others("s1")[at]);
            });
            return ["cut {s1} {s3}", "cut {s1} {s4}", "cut {s1} {s5}", "ask {s1} x"];
          },
        },
        { when: (scene) => lastIndex(scene, "s2") >= 2, act: ["power {s1}", "isolate {s2}"] },
      ],
    },
    {
      title: "Another leader, another entry",
      text: "x is on the disks of {s1}, which is down, and of {s2}, which is cut off. The other " +
        "three will elect one of themselves. It writes its own first entry at the same place as " +
        "x, and loses its power before it can copy it.",
      cues: [
        {
          when: (scene) => leading(scene, "s3", "s4", "s5") !== undefined,
          act: (scene) => {
            swap(scene, leading(scene, "s3", "s4", "s5")!, "s5");
            return ["isolate {s5}"];
          },
        },
        {
          when: (scene) => lastIndex(scene, "s5") >= 2,
          act: [
            "power {s5}",
            "start {s1}",
            "rejoin {s1}",
            "rejoin {s2}",
            "cut {s1} {s4}",
            "cut {s2} {s4}",
          ],
        },
        {
          when: (scene) => leading(scene, "s1", "s2") !== undefined && lastIndex(scene, "s3") >= 2,
          act: (scene) => {
            swap(scene, leading(scene, "s1", "s2")!, "s1");
            return ["mute {s1} {s3}"];
          },
        },
        // The answer of S3 arrives: a majority has x.
        after(100),
      ],
    },
    {
      title: "Three of five disks have x",
      text: "{s1} leads now and has copied x to {s3}. Three of five disks have x, an entry of an " +
        "earlier term. Compare x in the two clusters.",
      question: {
        ask: "Which node can still remove x?",
        none: "None, x is committed",
        right: "s5",
        because: "Its last entry has a higher term than x, so a majority votes for it. Only a " +
          "committed entry of the leader's own term rules that out.",
      },
      cues: [
        atOnce(["power {s1}", "isolate {s2}", "start {s5}", "rejoin {s5}", "cut {s5} {s2}"]),
        { when: (scene) => scene.leader === scene.actor("s5") && scene.passedMs > 300 },
      ],
    },
    {
      title: "x is gone",
      text: "{s5} won and replaced x. In the first cluster that is harmless: no client got the " +
        "answer that x is stored. In the second one x was called committed and carried out, and " +
        "then another leader lacked it. The simulator stopped that run at the broken promise.",
      cues: [],
    },
  ],
};
