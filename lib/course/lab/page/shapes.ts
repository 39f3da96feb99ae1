/** This module contains the geometry, colours and message shapes that the drawings share. */

import { html, type VNode } from "./preact.ts";
import type { MessageCategory } from "../engine/message_text.ts";

/** The side length of the square in which the ring of nodes is drawn. */
export const CANVAS_SIZE = 510;
export const NODE_RADIUS = 43;
const RING_RADIUS = 170;

export interface Point {
  readonly x: number;
  readonly y: number;
}

/**
 * Returns the position of a node on the ring, with the first node at the top. Clients are in the
 * centre.
 */
export function nodePosition(name: string, count: number): Point {
  const number = Number(/^n(\d+)$/.exec(name)?.[1] ?? 0);
  if (number === 0 || count === 1) return { x: CANVAS_SIZE / 2, y: CANVAS_SIZE / 2 };
  return onRing(2 * Math.PI * (number - 1) / count - Math.PI / 2);
}

/**
 * Returns the point on the ring at an angle. Angle 0 is on the right, and angles increase
 * clockwise.
 */
export function onRing(angle: number): Point {
  return {
    x: CANVAS_SIZE / 2 + RING_RADIUS * Math.cos(angle),
    y: CANVAS_SIZE / 2 + RING_RADIUS * Math.sin(angle),
  };
}

/**
 * Returns the point at the fraction `fraction` of the line between two points, leaving out `margin` at
 * each end.
 */
export function between(from: Point, to: Point, fraction: number, margin: number = 0): Point {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const position = (margin + fraction * (length - 2 * margin)) / length;
  return { x: from.x + position * (to.x - from.x), y: from.y + position * (to.y - from.y) };
}

/** Returns the CSS class for the colour of a term. The colours repeat after eight terms. */
export function termClass(term: number): string {
  return `term-${term % 8}`;
}

/**
 * The shape and legend text of each category of message. The shapes ensure that colour is never the
 * only difference.
 */
const MESSAGE_SHAPES: Readonly<
  Record<MessageCategory, { readonly path: string; readonly name: string }>
> = {
  vote: { path: "M0,-8 L8,6 L-8,6 Z", name: "vote request" },
  ballot: { path: "M-8,-8 H8 V8 H-8 Z M-4,0 L-1,4 L5,-4", name: "vote granted" },
  entries: { path: "M-7,-7 H7 V7 H-7 Z", name: "log entries" },
  heartbeat: { path: "M0,-5 A5,5 0 1 1 0,5 A5,5 0 1 1 0,-5 Z", name: "heartbeat" },
  answer: { path: "M0,-7 L7,0 L0,7 L-7,0 Z", name: "response" },
  snapshot: { path: "M-9,-6 H9 V6 H-9 Z", name: "snapshot" },
  client: { path: "M-7,-4 L0,-8 L7,-4 L7,4 L0,8 L-7,4 Z", name: "client" },
  other: { path: "M-6,-2 H6 V2 H-6 Z", name: "other" },
};

export function outline(topic: MessageCategory): VNode {
  return html`<path d=${MESSAGE_SHAPES[topic].path} />`;
}

export function legend(): VNode {
  const items = Object.entries(MESSAGE_SHAPES).map(([topic, { path, name }]) =>
    html`<li><svg viewBox="-11 -11 22 22" class=${`message ${topic}`} aria-hidden="true">
      <path d=${path} /></svg>${name}</li>`
  );
  return html`<ul class="legend" aria-label="Kinds of messages">${items}</ul>`;
}
