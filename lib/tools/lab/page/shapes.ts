/** Places, colours and small shapes that the drawings share. */

import { html, type VNode } from "./preact.ts";
import type { Topic } from "../engine/message_text.ts";

/** Side of the square that the ring of nodes is drawn in. */
export const FIELD = 510;
export const NODE_RADIUS = 43;
const RING_RADIUS = 170;

export interface Place {
  readonly x: number;
  readonly y: number;
}

/** Nodes are drawn on a ring, the first at the top; clients in the middle. */
export function placeOf(name: string, count: number): Place {
  const number = Number(/^n(\d+)$/.exec(name)?.[1] ?? 0);
  if (number === 0 || count === 1) return { x: FIELD / 2, y: FIELD / 2 };
  return onRing(2 * Math.PI * (number - 1) / count - Math.PI / 2);
}

/** Angle 0 is at the right, and it grows clockwise. */
export function onRing(angle: number): Place {
  return {
    x: FIELD / 2 + RING_RADIUS * Math.cos(angle),
    y: FIELD / 2 + RING_RADIUS * Math.sin(angle),
  };
}

/** A place on the way from one to the other, 0 at the start; nodes themselves are left out. */
export function between(from: Place, to: Place, part: number, margin: number = 0): Place {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const share = (margin + part * (length - 2 * margin)) / length;
  return { x: from.x + share * (to.x - from.x), y: from.y + share * (to.y - from.y) };
}

/** Class of a term's colour; eight colours take turns. */
export function termClass(term: number): string {
  return `term-${term % 8}`;
}

/** The outline of each topic, so that colour is never the only difference, and its legend. */
const TOPICS: Readonly<Record<Topic, { readonly path: string; readonly name?: string }>> = {
  vote: { path: "M0,-8 L8,6 L-8,6 Z", name: "asks for a vote" },
  ballot: { path: "M-8,-8 H8 V8 H-8 Z M-4,0 L-1,4 L5,-4", name: "a vote" },
  entries: { path: "M-7,-7 H7 V7 H-7 Z", name: "log entries" },
  heartbeat: { path: "M0,-5 A5,5 0 1 1 0,5 A5,5 0 1 1 0,-5 Z", name: "heartbeat" },
  answer: { path: "M0,-7 L7,0 L0,7 L-7,0 Z", name: "answer" },
  snapshot: { path: "M-9,-6 H9 V6 H-9 Z", name: "snapshot" },
  client: { path: "M-7,-4 L0,-8 L7,-4 L7,4 L0,8 L-7,4 Z", name: "client" },
  other: { path: "M-6,-2 H6 V2 H-6 Z" },
};

export function outline(topic: Topic): VNode {
  return html`<path d=${TOPICS[topic].path} />`;
}

export function legend(): VNode {
  const named = Object.entries(TOPICS).filter(([, { name }]) => name !== undefined);
  const items = named.map(([topic, { path, name }]) =>
    html`<li><svg viewBox="-11 -11 22 22" class=${`message ${topic}`} aria-hidden="true">
      <path d=${path} /></svg>${name}</li>`
  );
  return html`<ul class="legend" aria-label="Kinds of messages">${items}</ul>`;
}
