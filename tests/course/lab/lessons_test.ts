/**
 * These tests check that each lesson runs to its end with the correct Raft core, and shows the
 * effect of its mistake.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { correctAnswer } from "../../../lib/course/lab/engine/director.ts";
import { LESSONS } from "../../../lib/course/lab/engine/lessons.ts";
import { defaultPlanOf } from "../../../lib/course/lab/engine/link.ts";
import type { RunPlan } from "../../../lib/course/lab/engine/run_plan.ts";
import { Session } from "../../../lib/course/lab/engine/session.ts";
import { nodeViews } from "../../../lib/course/lab/engine/view.ts";

/** The maximum virtual time that a lesson may take. */
const MAX_LESSON_MS = 60_000;

/** Plays a lesson up to the beginning of a chapter, which is the last one by default. */
async function play(
  name: string,
  overrides: Partial<RunPlan> = {},
  chapter?: number,
): Promise<Session> {
  const session = new Session({ ...defaultPlanOf(name), ...overrides });
  const hasReachedChapter = () =>
    session.chapter === (chapter ?? LESSONS[name].chapters.length - 1);
  while (!await session.advance(MAX_LESSON_MS, hasReachedChapter));
  return session;
}

function feedOf({ observer }: Session): string {
  return observer.events.map(({ atMs, text }) => `${atMs.toFixed(1)} ${text}`).join("\n");
}

for (const [name, lesson] of Object.entries(LESSONS)) {
  // The test names use the titles, because `--filter election` must select only two scenarios of
  // the course.
  Deno.test(`the lesson "${lesson.title}" runs to its end with several seeds`, async () => {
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

Deno.test("the text of a lesson matches what happens in its run", async () => {
  const split = nodeViews(await at("split-vote", 1), 0, 9);
  assertEquals(split.map(({ vote }) => vote), ["n1", "n2", "n1", "n2"]);
  assertEquals(split.map(({ tally }) => tally?.votes), [2, 2, undefined, undefined]);
  const session = await at("snapshot", 1);
  const nodes = nodeViews(session, 0, 9);
  assertEquals(nodes.map(({ cells }) => cells.length), [9, 9, 9]);
  const late = nodes.find(({ name }) => name === session.scene!.nodeOf("late"))!;
  const text = session.scene!.textOf(LESSONS.snapshot.chapters[1]);
  assertStringIncludes(text, `in place of entries 1 to ${late.first - 1},`);
});

Deno.test("the correct prediction is the node that the run actually affects", async () => {
  const right = async (name: string, chapter: number) => {
    const { scene } = await at(name, chapter + 1);
    return correctAnswer(LESSONS[name].chapters[chapter].question!, scene!);
  };
  assertEquals(await right("election", 0), (await at("election", 1)).scene!.leader);
  assertEquals(await right("split-vote", 0), "No node");
  assertEquals(await right("old-term", 2), (await at("old-term", 3)).scene!.leader);
});

/** For each lesson with a mistake, a symptom that occurs only in the run with the mistake. */
const SYMPTOMS: Readonly<Record<string, (session: Session) => boolean>> = {
  "old-term": ({ ending }) => ending?.failure?.rule?.source === "figure 3",
  lease: ({ observer }) => observer.events.some(({ text }) => text === "read: x"),
  "exactly-once": ({ observer }) =>
    observer.events.some(({ text }) => text === "balance alice: alice 10.00"),
};

Deno.test("the mistake of each lesson causes a failure that the correct core does not have", async () => {
  for (const [name, lesson] of Object.entries(LESSONS)) {
    if (lesson.mistake === undefined) continue;
    const right = await play(name);
    const wrong = await play(name, { mistake: lesson.mistake });
    assertEquals(SYMPTOMS[name](right), false, `${name}\n${feedOf(right)}`);
    assertEquals(SYMPTOMS[name](wrong), true, `${name}\n${feedOf(wrong)}`);
  }
});
