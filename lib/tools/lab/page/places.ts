/** Where nodes are drawn: on a ring, and the parts of a cut network apart from each other. */

import { between, FIELD, onRing, type Place, placeOf } from "./shapes.ts";

/** Room between two parts, in places of nodes, and how many places the ring has at most. */
const GAP = 1.4;
const MOST_PLACES = 10;
/** Turns of the ring that are tried, to move the nodes as little as possible. */
const TURNS = 72;
/** Share of the way that is left, for each frame. */
const EASE = 0.12;
const MIDDLE = FIELD / 2;

export type IsCut = (from: string, to: string) => boolean;

/** Nodes that hear of each other, at least in one direction and through others. */
function partsOf(names: readonly string[], isCut: IsCut): string[][] {
  const left = new Set(names);
  const parts: string[][] = [];
  for (const first of names) {
    if (!left.delete(first)) continue;
    const part = [first];
    for (const from of part) {
      for (const to of left) {
        if (isCut(from, to) && isCut(to, from)) continue;
        left.delete(to);
        part.push(to);
      }
    }
    parts.push(part);
  }
  return parts;
}

/** Each part has its own piece of the ring, near the places that its nodes have in a whole one. */
export function placesOf(names: readonly string[], isCut: IsCut): Map<string, Place> {
  const ring = new Map(names.map((name) => [name, placeOf(name, names.length)]));
  const parts = partsOf(names, isCut);
  if (parts.length === 1) return ring;
  const gap = Math.min(GAP, (MOST_PLACES - names.length) / parts.length);
  const share = 2 * Math.PI / (names.length + gap * parts.length);
  const angles = new Map<string, number>();
  let angle = 0;
  for (const part of parts.sort((left, right) => meanAngle(left, ring) - meanAngle(right, ring))) {
    for (const name of part) {
      angles.set(name, angle);
      angle += share;
    }
    angle += gap * share;
  }
  const turned = Array.from({ length: TURNS }, (_, at) => {
    const places = new Map(
      [...angles].map(([name, angle]) => [name, onRing(angle + 2 * Math.PI * at / TURNS)]),
    );
    const moved = names.reduce((sum, name) => {
      const [from, to] = [ring.get(name)!, places.get(name)!];
      return sum + (from.x - to.x) ** 2 + (from.y - to.y) ** 2;
    }, 0);
    return { places, moved };
  });
  return turned.reduce((best, one) => one.moved < best.moved ? one : best).places;
}

/** Where the middle of a part lies, seen from the middle of the ring. */
function meanAngle(part: readonly string[], ring: ReadonlyMap<string, Place>): number {
  const sum = (of: (place: Place) => number) =>
    part.reduce((sum, name) => sum + of(ring.get(name)!) - MIDDLE, 0);
  return Math.atan2(sum(({ y }) => y), sum(({ x }) => x));
}

/** Places on their way to others. */
export class Drift {
  private shown = new Map<string, Place>();

  /** Where a node is now; a new one is where it belongs. */
  at(name: string, targets: ReadonlyMap<string, Place>): Place {
    return this.shown.get(name) ?? targets.get(name) ?? { x: MIDDLE, y: MIDDLE };
  }

  /** Goes a part of the way, or all of it; returns whether some is left. */
  go(targets: ReadonlyMap<string, Place>, atOnce: boolean): boolean {
    let isLeft = false;
    this.shown = new Map([...targets].map(([name, to]) => {
      const from = this.at(name, targets);
      if (atOnce || Math.hypot(to.x - from.x, to.y - from.y) < 0.5) return [name, to];
      isLeft = true;
      return [name, between(from, to, EASE)];
    }));
    return isLeft;
  }
}
