/**
 * This module renders the list of lessons, the text of one, and the question that asks the user to
 * predict what happens next.
 */

import { html, type VNode } from "./preact.ts";
import { type Chapter, correctAnswer, type Lesson, type Question } from "../engine/director.ts";
import { LESSONS } from "../engine/lessons.ts";
import { browser } from "./browser.ts";
import type { Player } from "./player.ts";

interface LessonCallbacks {
  /** Submits a prediction, which is the text of an option or the name of a node. */
  readonly predict: (answer: string) => void;
  readonly play: () => void;
  /** Opens a lesson, or a run without a lesson if the argument is null. */
  readonly learn: (lesson: string | null) => void;
}

export function LessonPanel(
  { player, predict, play, learn }: LessonCallbacks & { readonly player: Player },
): VNode | null {
  const callbacks: LessonCallbacks = {
    predict: (answer) => keepingFocus(() => predict(answer)),
    play: () => keepingFocus(play),
    learn: (lesson) => keepingFocus(() => learn(lesson)),
  };
  const { chapter, plan, track: { session } } = player;
  if (plan.lesson === null) return plan.world === "lab" ? lessonList(callbacks.learn) : null;
  if (chapter === null) return null;
  const lesson = LESSONS[plan.lesson];
  const { title, chapters, source } = lesson;
  return html`
    <section class="card lesson" id="lesson" aria-label="Lesson" tabindex="-1">
      <p class="source">${title} · ${session.chapter + 1} of ${chapters.length} · ${source}</p>
      ${verdict(lesson, player)}
      <h2>${chapter.title}</h2>
      <p>${session.scene!.textOf(chapter)}</p>
      ${nextStep(chapter, player, callbacks)}
    </section>
  `;
}

/** It has the panel's type and id, so that it keeps the focus when it turns into a lesson. */
function lessonList(learn: LessonCallbacks["learn"]): VNode {
  return html`
    <section class="card lessons" id="lesson" aria-label="Lessons" tabindex="-1">
      <h2>Lessons</h2>
      <ol>
        ${Object.entries(LESSONS).map(([name, { title, summary }]) =>
          html`<li><button type="button" title=${summary} onClick=${() =>
            learn(name)}>${title}</button></li>`
        )}
      </ol>
    </section>
  `;
}

/**
 * Moves the focus to the panel and runs `act`. The pressed button disappears, so keyboard
 * navigation would otherwise restart at the top of the page.
 */
function keepingFocus(act: () => void): void {
  browser.document.getElementById("lesson")?.focus();
  act();
}

/** Renders whether the prediction for the previous chapter was correct. */
function verdict({ chapters }: Lesson, { track: { session }, predictions }: Player): VNode | null {
  const at = session.chapter - 1;
  const prediction = predictions.get(at);
  const question = chapters[at]?.question;
  if (question === undefined || prediction === undefined) return null;
  const correct = correctAnswer(question, session.scene!);
  const isCorrect = prediction === correct;
  return html`
    <p class=${`verdict ${isCorrect ? "right" : "wrong"}`} role="status">
      ${isCorrect
        ? "✓ "
        : `✗ Your answer was: ${prediction}. The right answer is: `}<strong>${correct}.</strong> ${question
        .because}
    </p>
  `;
}

/** Renders the chapter's question, or the button that continues the lesson. */
function nextStep(
  { question }: Chapter,
  player: Player,
  { predict, play, learn }: LessonCallbacks,
): VNode | null {
  const { predictions, playing, plan, track: { session } } = player;
  const prediction = predictions.get(session.chapter);
  if (question !== undefined && prediction === undefined) return questionView(question, predict);
  if (session.chapter === LESSONS[plan.lesson!].chapters.length - 1) {
    const names = Object.keys(LESSONS);
    const nextLesson = names[names.indexOf(plan.lesson!) + 1] ?? null;
    return html`<button type="button" class="main" onClick=${() => learn(nextLesson)}>${
      nextLesson === null ? "Free play" : `Next lesson: ${LESSONS[nextLesson].title}`
    }</button>`;
  }
  return html`
    ${prediction === undefined ? null : html`<p class="soft">Your prediction: ${prediction}.</p>`}
    ${playing ? null : html`
      <button type="button" class="main" onClick=${play}>See what happens</button>
    `}
  `;
}

/**
 * Renders a question. Answering starts the run, so the user sees the outcome before the text
 * reveals the answer.
 */
function questionView(question: Question, predict: LessonCallbacks["predict"]): VNode {
  const isChoice = "options" in question;
  const answers = isChoice ? question.options : [question.none];
  return html`
    <div class="question" role="group" aria-label=${question.prompt}>
      <p><strong>${question.prompt}</strong>${isChoice
        ? null
        : " Click the node in the diagram, or choose:"}</p>
      ${answers.map((text) =>
        html`<button type="button" key=${text} onClick=${() => predict(text)}>${text}</button>`
      )}
    </div>
  `;
}
