/** Each lesson comes to its end in the real core, and shows what its mistake breaks. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { rightAnswer } from "../../../lib/tools/lab/engine/director.ts";
import { LESSONS } from "../../../lib/tools/lab/engine/lessons.ts";
import { usualPlan } from "../../../lib/tools/lab/engine/link.ts";
import type { RunPlan } from "../../../lib/tools/lab/engine/run_plan.ts";
import { Session } from "../../../lib/tools/lab/engine/session.ts";
import { nodeViews } from "../../../lib/tools/lab/engine/view.ts";

/** Virtual time that a lesson may take. */
const LONGEST_MS = 60_000;

/** The run of a lesson as it stands when a chapter begins; by default the last one. */
async function play(name: string, more: Partial<RunPlan> = {}, chapter?: number): Promise<Session> {
  const session = new Session({ ...usualPlan(name), ...more });
  const isThere = () => session.chapter === (chapter ?? LESSONS[name].chapters.length - 1);
  while (!await session.advance(LONGEST_MS, isThere));
  return session;
}

function feedOf({ observer }: Session): string {
  return observer.events.map(({ atMs, text }) => `${atMs.toFixed(1)} ${text}`).join("\n");
}

for (const [name, lesson] of Object.entries(LESSONS)) {
  // Titles, for `--filter election` picks two scenarios of the course and nothing else.
  Deno.test(`the lesson "${lesson.title}" comes to its end, with several seeds`, async () => {
    for (const seed of [lesson.plan.seed ?? 1, 2, 3]) {
      const session = await play(name, { seed });
      assertEquals(session.chapter, lesson.chapters.length - 1, `seed ${seed}\n${feedOf(session)}`);
      assertEquals(session.ending, null, feedOf(session));
      const texts = lesson.chapters.map((chapter) => session.scene!.textOf(chapter));
      assertEquals(texts.filter((text) => /undefined|[{}]/.test(text)), []);
    }
  });
}

const at = (name: string, chapter: number) => play(name, {}, chapter);

Deno.test("what a lesson says of its run is seen in it", async () => {
  const split = nodeViews(await at("split-vote", 1), 0, 9);
  assertEquals(split.map(({ vote }) => vote), ["n1", "n2", "n1", "n2"]);
  assertEquals(split.map(({ tally }) => tally?.votes), [2, 2, undefined, undefined]);
  const session = await at("snapshot", 1);
  const nodes = nodeViews(session, 0, 9);
  assertEquals(nodes.map(({ cells }) => cells.length), [9, 9, 9]);
  const late = nodes.find(({ name }) => name === session.scene!.actor("late"))!;
  const text = session.scene!.textOf(LESSONS.snapshot.chapters[1]);
  assertStringIncludes(text, `in place of entries 1 to ${late.first - 1},`);
});

Deno.test("the right prediction is the node that it happened to", async () => {
  const right = async (name: string, chapter: number) => {
    const { scene } = await at(name, chapter + 1);
    return rightAnswer(LESSONS[name].chapters[chapter].question!, scene!);
  };
  assertEquals(await right("election", 0), (await at("election", 1)).scene!.leader);
  assertEquals(await right("split-vote", 0), "No node");
  assertEquals(await right("old-term", 2), (await at("old-term", 3)).scene!.leader);
});

/** What shows the mistake of a lesson, and does not occur beside it. */
const SYMPTOMS: Readonly<Record<string, (session: Session) => boolean>> = {
  "old-term": ({ ending }) => ending?.failure?.rule?.source === "figure 3",
  lease: ({ observer }) => observer.events.some(({ text }) => text === "read: x"),
  "exactly-once": ({ observer }) =>
    observer.events.some(({ text }) => text === "balance alice: alice 10.00"),
};

Deno.test("each mistake beside a lesson does harm, and the real core does not", async () => {
  for (const [name, lesson] of Object.entries(LESSONS)) {
    if (lesson.mistake === undefined) continue;
    const right = await play(name);
    const wrong = await play(name, { mistake: lesson.mistake });
    assertEquals(SYMPTOMS[name](right), false, `${name}\n${feedOf(right)}`);
    assertEquals(SYMPTOMS[name](wrong), true, `${name}\n${feedOf(wrong)}`);
  }
});
