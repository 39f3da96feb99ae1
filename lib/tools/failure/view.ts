/** PURE. Draws a failure as HTML without scripts: only what is guilty has a colour. */

import type { Actor, Arrow, Failure, Frame } from "./failure.ts";
import type { Excerpt } from "./recording.ts";

const WIDTH = 440;
const HEIGHT = 284;
const RADIUS = 26;
const RING = { x: 104, y: 84 } as const;
const CENTER = { x: WIDTH / 2, y: HEIGHT / 2 } as const;
/** An arrow between neighbours has no room for its word. */
const LEAST_WORDED = 115;
const LINE = 14;
/** Characters of a line beside an actor. */
const MOST_CHARACTERS = 17;

interface Place {
  readonly x: number;
  readonly y: number;
}

export function failureHtml({ sentence, rule, step, frames, reported }: Failure): string {
  const where = step.where === null ? "" : `<code>${escaped(step.where)}</code>`;
  const broken = rule === null ? "" : `<span>The rule: ${escaped(rule.title)}</span>`;
  const ended = sentence.startsWith(reported)
    ? ""
    : `<span>The run ended with: ${escaped(reported.split("\n")[0])}</span>`;
  const details = [where, broken, ended].filter((part) => part !== "").join(" ");
  const excerpts = (step.excerpts ?? []).map(excerptHtml).join("");
  // Where no rule broke, something was thrown: its line says more than the pictures.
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
  const place = `<code>${escaped(file)}:${line}</code>`;
  return `<figure><figcaption class="small soft">${at === 0 ? "At" : "Called from"} ${place}` +
    `</figcaption><pre tabindex="0">${rows.join("\n")}</pre></figure>`;
}

function frameHtml({ title, caption, actors, arrows }: Frame, at: number): string {
  const places = new Map(actors.map(({ name }, at) => [name, placeOf(at, actors.length)]));
  const drawn = [
    ...arrows.map((arrow) => arrowSvg(arrow, places.get(arrow.from)!, places.get(arrow.to)!)),
    ...actors.map((actor) => actorSvg(actor, places.get(actor.name)!)),
  ];
  return `<figure class="${at === 1 ? "step" : ""}">
<figcaption><strong>${title}</strong> ${escaped(caption)}</figcaption>
<svg viewBox="0 0 ${WIDTH} ${HEIGHT}" aria-hidden="true">${drawn.join("")}</svg></figure>`;
}

/** Around the middle, the first at the top; two stand side by side. */
function placeOf(at: number, count: number): Place {
  const angle = 2 * Math.PI * at / count - (count === 2 ? Math.PI : Math.PI / 2);
  const share = count === 1 ? 0 : 1;
  return {
    x: Math.round(CENTER.x + share * RING.x * Math.cos(angle)),
    y: Math.round(CENTER.y + share * RING.y * Math.sin(angle)),
  };
}

/** What is said of an actor stands outside of the ring, where no arrow passes. */
function actorSvg({ name, lines, isGuilty }: Actor, { x, y }: Place): string {
  const side = Math.abs(x - CENTER.x) < RADIUS ? "middle" : x > CENTER.x ? "start" : "end";
  const left = { middle: 0, start: RADIUS + 6, end: -RADIUS - 6 }[side];
  const above = RADIUS + 7 + LINE * (lines.length - 1);
  const top = side !== "middle" ? 4 : y < CENTER.y ? -above : RADIUS + 15;
  const rows = lines.map((line, at) =>
    `<text class="${side}" x="${left}" y="${top + LINE * at}">${escaped(shortened(line))}</text>`
  );
  return `<g class="actor${isGuilty ? " guilty" : ""}" transform="translate(${x} ${y})">` +
    `<circle r="${RADIUS}"/><text class="name${name.length > 4 ? " long" : ""}" y="5">${
      escaped(shortened(name))
    }</text>` +
    `${rows.join("")}</g>`;
}

/** From the edge of one actor to that of the other. */
function arrowSvg({ text }: Arrow, from: Place, to: Place): string {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const at = (way: number, aside = 0) =>
    `${(from.x + dx * way - dy * aside).toFixed(1)},${(from.y + dy * way + dx * aside).toFixed(1)}`;
  const end = length - RADIUS - 3;
  const [x, y] = at(length / 2, 12).split(",");
  return `<g class="arrow"><path d="M${at(RADIUS + 3)} L${at(end - 8)}"/>` +
    `<path class="head" d="M${at(end)} L${at(end - 11, 6)} L${at(end - 11, -6)} Z"/>` +
    `${length < LEAST_WORDED ? "" : `<text x="${x}" y="${y}">${escaped(text)}</text>`}</g>`;
}

function shortened(text: string): string {
  return text.length <= MOST_CHARACTERS ? text : `${text.slice(0, MOST_CHARACTERS - 1)}…`;
}

const ESCAPES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
};

/** Text for HTML; control characters, which it may not hold, are shown as U+FFFD. */
export function escaped(text: string): string {
  return text.replace(/[&<>"]/g, (letter) => ESCAPES[letter])
    // deno-lint-ignore no-control-regex
    .replace(/[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/g, "\ufffd");
}
