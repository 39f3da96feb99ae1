/**
 * This module lays the nodes out on a ring. If the network is partitioned, the sides of the network
 * partition are drawn with gaps between them.
 */

import { between, CANVAS_SIZE, nodePosition, onRing, type Point } from "./shapes.ts";

/**
 * The gap between two sides of a network partition, and the maximum circumference of the ring. The
 * unit of both is the length of the arc that one node occupies.
 */
const GAP = 1.4;
const MAX_CIRCUMFERENCE = 10;
/** The number of rotations of the ring that are tried, to move the nodes as little as possible. */
const ROTATIONS = 72;
/** The fraction of the remaining distance that a node moves in each frame. */
const EASE = 0.12;
const CENTRE = CANVAS_SIZE / 2;

export type IsCut = (from: string, to: string) => boolean;

/**
 * Groups the nodes into connected components. A link counts if it works in at least one direction.
 */
function connectedComponents(names: readonly string[], isCut: IsCut): string[][] {
  const left = new Set(names);
  const components: string[][] = [];
  for (const first of names) {
    if (!left.delete(first)) continue;
    const component = [first];
    for (const from of component) {
      for (const to of left) {
        if (isCut(from, to) && isCut(to, from)) continue;
        left.delete(to);
        component.push(to);
      }
    }
    components.push(component);
  }
  return components;
}

/**
 * Returns the position of each node. Each side of a network partition gets its own arc, close to
 * where its nodes are on an unpartitioned ring.
 */
export function layOutNodes(names: readonly string[], isCut: IsCut): Map<string, Point> {
  const ring = new Map(names.map((name) => [name, nodePosition(name, names.length)]));
  const components = connectedComponents(names, isCut);
  if (components.length === 1) return ring;
  const gap = Math.min(GAP, (MAX_CIRCUMFERENCE - names.length) / components.length);
  const anglePerNode = 2 * Math.PI / (names.length + gap * components.length);
  const angles = new Map<string, number>();
  let angle = 0;
  for (
    const component of components.sort((left, right) =>
      meanAngle(left, ring) - meanAngle(right, ring)
    )
  ) {
    for (const name of component) {
      angles.set(name, angle);
      angle += anglePerNode;
    }
    angle += gap * anglePerNode;
  }
  const rotations = Array.from({ length: ROTATIONS }, (_, at) => {
    const positions = new Map(
      [...angles].map(([name, angle]) => [name, onRing(angle + 2 * Math.PI * at / ROTATIONS)]),
    );
    const displacement = names.reduce((sum, name) => {
      const [from, to] = [ring.get(name)!, positions.get(name)!];
      return sum + (from.x - to.x) ** 2 + (from.y - to.y) ** 2;
    }, 0);
    return { places: positions, moved: displacement };
  });
  return rotations.reduce((best, rotation) => rotation.moved < best.moved ? rotation : best).places;
}

/**
 * Returns the angle of the centre of one side of a network partition, as seen from the centre of
 * the ring.
 */
function meanAngle(component: readonly string[], ring: ReadonlyMap<string, Point>): number {
  const sum = (of: (point: Point) => number) =>
    component.reduce((sum, name) => sum + of(ring.get(name)!) - CENTRE, 0);
  return Math.atan2(sum(({ y }) => y), sum(({ x }) => x));
}

/** Animates nodes towards their target positions. */
export class PositionAnimator {
  private positions = new Map<string, Point>();

  /** Returns the current position of a node. A new node starts at its target. */
  at(name: string, targets: ReadonlyMap<string, Point>): Point {
    return this.positions.get(name) ?? targets.get(name) ?? { x: CENTRE, y: CENTRE };
  }

  /**
   * Moves the nodes one step, or all the way if `immediately` is true. Returns whether any node is still
   * moving.
   */
  advance(targets: ReadonlyMap<string, Point>, immediately: boolean): boolean {
    let isMoving = false;
    this.positions = new Map([...targets].map(([name, to]) => {
      const from = this.at(name, targets);
      if (immediately || Math.hypot(to.x - from.x, to.y - from.y) < 0.5) return [name, to];
      isMoving = true;
      return [name, between(from, to, EASE)];
    }));
    return isMoving;
  }
}
