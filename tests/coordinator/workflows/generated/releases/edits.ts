/** This module writes the first handler of a history, and the changes that its releases make. */

import type { Prng } from "../../../../../lib/base/prng.ts";
import { mistakesOf } from "../mistakes.ts";
import {
  flattened,
  generateProgram,
  isParallel,
  isRace,
  isWait,
  type Part,
  partsOf,
} from "../programs.ts";

/** With `shorten`, the handler returns earlier. With `unaccept`, a wait accepts another signal. */
export const EDITS = ["add", "remove", "rename", "reorder", "shorten", "unaccept"] as const;
export type Edit = typeof EDITS[number];

const STEP = {
  kind: "step",
  send: "step",
  detour: null,
  ending: "returns",
  answers: null,
} as const;

/** Returns a copy in which `change` has been applied to every part, innermost first. */
function mapped(part: Part, change: (part: Part) => Part): Part {
  const parts = partsOf(part).map((inner) => mapped(inner, change));
  return change("parts" in part ? { ...part, parts } : part);
}

function replaced(body: Part, part: Part): Part {
  return mapped(body, (one) => one.id === part.id ? part : one);
}

function isInside(body: Part, part: Part, matches: (outer: Part) => boolean): boolean {
  return flattened(body).filter(matches).flatMap(flattened).includes(part);
}

/** Whether it is in a race, whose winner a change could alter. */
function isRacing(body: Part, part: Part): boolean {
  return isInside(body, part, (outer) => isRace(outer) || outer.kind === "beaten");
}

/** Returns the name that a step had before any release renamed it. */
export function firstNameOf(name: string): string {
  return name.replace(/_\d+/g, "");
}

/** Removes what a job with a version refuses, as the manual advises. */
export function converted(body: Part): Part {
  return mapped(body, (part) => {
    if (part.kind === "step") return { ...part, hasInnerStep: false };
    if (part.kind !== "cursor") return part;
    const cursor = { ...part, rests: false };
    return { ...STEP, id: `${part.id}c`, ms: 0, hasInnerStep: false, mayWait: false, cursor };
  });
}

export function waived(body: Part, id: string): Part {
  return mapped(body, (part) => part.id === id ? { id, kind: "waived", mayWait: false } : part);
}

export class Editor {
  private count = 0;

  constructor(private readonly random: Prng) {}

  /** Joins two programs with a wait, so that most jobs meet several releases. */
  firstBody(): Part {
    for (;;) {
      const parts = [...this.newParts(), this.newWait(), ...this.newParts()];
      const body: Part = { id: "body", kind: "sequence", parts };
      if (mistakesOf(body).length === 0) return body;
    }
  }

  /** Returns the changed handler, or null if it has no place for that edit. */
  edited(body: Part, edit: Edit): Part | null {
    const changed = this.changedPart(body, edit);
    return changed === null || mistakesOf(changed).length > 0 ? null : changed;
  }

  /** Returns the id of a step or a wait without which the handler takes the same path. */
  removable(body: Part): string | null {
    const isPlain = (part: Part) =>
      part.kind === "step" ? part.ending === "returns" : isWait(part) && part.kind !== "cursor";
    const parts = flattened(body).filter((part) => isPlain(part) && !isRacing(body, part));
    return this.random.pick(parts)?.id ?? null;
  }

  private changedPart(body: Part, edit: Edit): Part | null {
    const { random } = this;
    const pick = (matches: (part: Part) => boolean) => random.pick(flattened(body).filter(matches));
    if (edit === "rename") {
      const part = pick((one) => one.kind === "step" || isWait(one));
      const renamed = part && { ...part, id: `${part.id}_${this.count += 1}` };
      return part ? mapped(body, (one) => one.id === part.id ? renamed : one) : null;
    }
    if (edit === "shorten") {
      const parts = partsOf(body).slice(0, Math.ceil(partsOf(body).length / 2));
      return { ...body, parts } as Part;
    }
    if (edit === "unaccept") {
      const part = pick((one) => one.kind === "signal" && one.source === "late");
      return part ? replaced(body, { ...part, source: "other" } as Part) : null;
    }
    const least = edit === "add" ? 1 : 2;
    const list = pick((one) => one.kind === "sequence" && one.parts.length >= least);
    if (!list) return null;
    const old = partsOf(list);
    const at = random.below(old.length - least + 1 + (edit === "reorder" ? 0 : 1));
    const parts = edit === "add"
      ? old.toSpliced(at, 0, this.addition(body, list))
      : edit === "remove"
      ? old.toSpliced(at, 1)
      : old.toSpliced(at, 2, old[at + 1], old[at]);
    return replaced(body, { ...list, parts } as Part);
  }

  /** Only a step is added beside other branches, one of which may have a wait. */
  private addition(body: Part, list: Part): Part {
    const { random } = this;
    const kind = isInside(body, list, isParallel) ? "step" : random.pick(["step", "wait", "any"]);
    if (kind !== "step") return kind === "wait" ? this.newWait() : this.newParts()[0];
    const id = `s${this.count += 1}`;
    return { ...STEP, id, ms: random.pick([0, 10]), hasInnerStep: false, mayWait: false };
  }

  private newWait(): Part {
    const fields = this.random.pick(
      [
        { kind: "sleep", ms: 60_000 },
        { kind: "signal", source: "late" },
        { kind: "children", count: 1 },
      ] as const,
    );
    return { id: `w${this.count += 1}`, mayWait: false, ...fields };
  }

  /** Returns the parts of a generated workflow, with ids of their own. */
  private newParts(): Part[] {
    for (;;) {
      const { body } = generateProgram(this.random.nextUint32());
      // Nothing may follow a `timeout`.
      if (flattened(body).some(({ kind }) => kind === "timeout" || kind === "refused")) continue;
      const prefix = `g${this.count += 1}`;
      return partsOf(mapped(body, (part) => ({
        ...part,
        id: prefix + part.id,
        ...part.kind === "step" && part.answers !== null && { answers: prefix + part.answers },
      })));
    }
  }
}
