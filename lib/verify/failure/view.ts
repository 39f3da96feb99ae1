/**
 * PURE. This module draws a failure as HTML without scripts. Only the faulty servers or clients are
 * coloured.
 */

import type { Actor, Arrow, Failure, Frame } from "./failure.ts";
import type { Excerpt } from "./recording.ts";

const WIDTH = 440;
const HEIGHT = 284;
const RADIUS = 26;
const RING = { x: 104, y: 84 } as const;
const CENTER = { x: WIDTH / 2, y: HEIGHT / 2 } as const;
/**
 * The minimum length of an arrow that gets a label. An arrow between neighbours is too short for
 * one.
 */
const MIN_LABELLED_ARROW_LENGTH = 115;
const LINE_HEIGHT = 14;
/** The maximum number of characters in a label next to an actor. */
const MAX_LABEL_CHARACTERS = 17;

interface Point {
  readonly x: number;
  readonly y: number;
}

export function failureHtml({ sentence, rule, step, frames, reported }: Failure): string {
  const where = step.where === null ? "" : `<code>${escaped(step.where)}</code>`;
  const ruleHtml = rule === null ? "" : `<span>The rule: ${escaped(rule.title)}</span>`;
  const reportedHtml = reported === null
    ? ""
    : `<span>The run ended with: ${escaped(reported.split("\n")[0])}</span>`;
  const details = [where, ruleHtml, reportedHtml].filter((part) => part !== "").join(" ");
  const excerpts = (step.excerpts ?? []).map(excerptHtml).join("");
  // If no rule was broken, the program threw an exception. The line that threw is more informative
  // than the three pictures, so the source code comes first.
  const lines = excerpts === "" ? "" : `<div class="excerpts">${excerpts}</div>`;
  const pictures = `<div class="frames">${frames.map(frameHtml).join("")}</div>`;
  return `<section class="failure" aria-label="Failure">
<h2 role="alert">${escaped(sentence)}</h2>
${details === "" ? "" : `<p class="small soft">${details}</p>`}
${rule === null ? lines + pictures : pictures + lines}</section>`;
}

function excerptHtml({ file, line, first, lines }: Excerpt, at: number): string {
  const rows = lines.map((text, row) => {
    const numbered = `${String(first + row).padStart(4)}  ${escaped(text)}`;
    return first + row === line ? `<mark>${numbered}</mark>` : numbered;
  });
  const location = `<code>${escaped(file)}:${line}</code>`;
  return `<figure><figcaption class="small soft">${at === 0 ? "At" : "Called from"} ${location}` +
    `</figcaption><pre tabindex="0">${rows.join("\n")}</pre></figure>`;
}

function frameHtml({ title, caption, actors, arrows }: Frame, at: number): string {
  const points = new Map(actors.map(({ name }, at) => [name, pointOf(at, actors.length)]));
  const drawn = [
    ...arrows.map((arrow) => arrowSvg(arrow, points.get(arrow.from)!, points.get(arrow.to)!)),
    ...actors.map((actor) => actorSvg(actor, points.get(actor.name)!)),
  ];
  return `<figure class="${at === 1 ? "step" : ""}">
<figcaption><strong>${title}</strong> ${escaped(caption)}</figcaption>
<svg viewBox="0 0 ${WIDTH} ${HEIGHT}" aria-hidden="true">${drawn.join("")}</svg></figure>`;
}

/** Places the actors on a ring, with the first at the top. Two actors are placed side by side. */
function pointOf(at: number, count: number): Point {
  const angle = 2 * Math.PI * at / count - (count === 2 ? Math.PI : Math.PI / 2);
  const radiusFactor = count === 1 ? 0 : 1;
  return {
    x: Math.round(CENTER.x + radiusFactor * RING.x * Math.cos(angle)),
    y: Math.round(CENTER.y + radiusFactor * RING.y * Math.sin(angle)),
  };
}

/** Draws an actor. Its labels are outside the ring, where no arrow passes. */
function actorSvg({ name, lines, isFaulty }: Actor, { x, y }: Point): string {
  const side = Math.abs(x - CENTER.x) < RADIUS ? "middle" : x > CENTER.x ? "start" : "end";
  const left = { middle: 0, start: RADIUS + 6, end: -RADIUS - 6 }[side];
  const above = RADIUS + 7 + LINE_HEIGHT * (lines.length - 1);
  const top = side !== "middle" ? 4 : y < CENTER.y ? -above : RADIUS + 15;
  const rows = lines.map((line, at) =>
    `<text class="${side}" x="${left}" y="${top + LINE_HEIGHT * at}">${
      escaped(shortened(line))
    }</text>`
  );
  return `<g class="actor${isFaulty ? " guilty" : ""}" transform="translate(${x} ${y})">` +
    `<circle r="${RADIUS}"/><text class="name${name.length > 4 ? " long" : ""}" y="5">${
      escaped(shortened(name))
    }</text>` +
    `${rows.join("")}</g>`;
}

/** Draws an arrow from the edge of one actor to the edge of the other. */
function arrowSvg({ text }: Arrow, from: Point, to: Point): string {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const at = (distance: number, sideways = 0) =>
    `${(from.x + dx * distance - dy * sideways).toFixed(1)},${
      (from.y + dy * distance + dx * sideways).toFixed(1)
    }`;
  const end = length - RADIUS - 3;
  const [x, y] = at(length / 2, 12).split(",");
  return `<g class="arrow"><path d="M${at(RADIUS + 3)} L${at(end - 8)}"/>` +
    `<path class="head" d="M${at(end)} L${at(end - 11, 6)} L${at(end - 11, -6)} Z"/>` +
    `${
      length < MIN_LABELLED_ARROW_LENGTH ? "" : `<text x="${x}" y="${y}">${escaped(text)}</text>`
    }</g>`;
}

function shortened(text: string): string {
  return text.length <= MAX_LABEL_CHARACTERS ? text : `${text.slice(0, MAX_LABEL_CHARACTERS - 1)}…`;
}

const ESCAPES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
};

/** Escapes text for HTML. Control characters, which HTML does not allow, are replaced by U+FFFD. */
export function escaped(text: string): string {
  return text.replace(/[&<>"]/g, (letter) => ESCAPES[letter])
    // deno-lint-ignore no-control-regex
    .replace(/[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/g, "\ufffd");
}
