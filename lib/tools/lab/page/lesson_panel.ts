/** The text of a lesson, with the prediction that comes before what happens. */

import { html, type VNode } from "./preact.ts";
import { type Chapter, type Lesson, type Question, rightAnswer } from "../engine/director.ts";
import { LESSONS } from "../engine/lessons.ts";
import { browser } from "./browser.ts";
import type { Player } from "./player.ts";

interface Acts {
  /** Takes a prediction: an option's text or a node's name. */
  readonly predict: (answer: string) => void;
  readonly play: () => void;
  /** Opens a lesson; null: free play. */
  readonly learn: (lesson: string | null) => void;
}

export function LessonPanel(
  { player, predict, play, learn }: Acts & { readonly player: Player },
): VNode | null {
  const acts: Acts = {
    predict: (answer) => keepingFocus(() => predict(answer)),
    play: () => keepingFocus(play),
    learn: (lesson) => keepingFocus(() => learn(lesson)),
  };
  const { chapter, plan, track: { session } } = player;
  if (chapter === null || plan.lesson === null) return null;
  const lesson = LESSONS[plan.lesson];
  const { title, chapters, source } = lesson;
  return html`
    <section class="card lesson" id="lesson" aria-label="Lesson" tabindex="-1">
      <p class="source">${title} · ${session.chapter + 1} of ${chapters.length} · ${source}</p>
      ${verdict(lesson, player)}
      <h2>${chapter.title}</h2>
      <p>${session.scene!.textOf(chapter)}</p>
      ${next(chapter, player, acts)}
    </section>
  `;
}

/** The pressed button goes away: the keyboard goes on from the panel, not from the page's start. */
function keepingFocus(act: () => void): void {
  browser.document.getElementById("lesson")?.focus();
  act();
}

/** What came of the prediction of the chapter before. */
function verdict({ chapters }: Lesson, { track: { session }, predictions }: Player): VNode | null {
  const at = session.chapter - 1;
  const said = predictions.get(at);
  const question = chapters[at]?.question;
  if (question === undefined || said === undefined) return null;
  const right = rightAnswer(question, session.scene!);
  const isRight = said === right;
  return html`
    <p class=${`verdict ${isRight ? "right" : "wrong"}`} role="status">
      <strong>${isRight ? "✓" : "✗"} ${right}.</strong> ${question.because}
      ${isRight ? null : ` You said: ${said}.`}
    </p>
  `;
}

/** The question, or what goes on. */
function next({ question }: Chapter, player: Player, { predict, play, learn }: Acts): VNode | null {
  const { predictions, playing, plan, track: { session } } = player;
  const said = predictions.get(session.chapter);
  if (question !== undefined && said === undefined) return asked(question, predict);
  if (session.chapter === LESSONS[plan.lesson!].chapters.length - 1) {
    const names = Object.keys(LESSONS);
    const following = names[names.indexOf(plan.lesson!) + 1] ?? null;
    return html`<button type="button" class="main" onClick=${() => learn(following)}>${
      following === null ? "Free play" : `Next lesson: ${LESSONS[following].title}`
    }</button>`;
  }
  return html`
    ${said === undefined ? null : html`<p class="soft">You say: ${said}.</p>`}
    ${playing ? null : html`
      <button type="button" class="main" onClick=${play}>See what happens</button>
    `}
  `;
}

/** The answer starts the run: what is right is seen there first. */
function asked(question: Question, predict: Acts["predict"]): VNode {
  const isChoice = "options" in question;
  const answers = isChoice ? question.options : [question.none];
  return html`
    <div class="question" role="group" aria-label=${question.ask}>
      <p><strong>${question.ask}</strong>${isChoice ? null : " Click it in the picture, or:"}</p>
      ${answers.map((text) =>
        html`<button type="button" key=${text} onClick=${() => predict(text)}>${text}</button>`
      )}
    </div>
  `;
}
