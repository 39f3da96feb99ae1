/** Runs as the fragment of the page's URL, so that a link shows the same run to others. */

import { TrilogError } from "../../../base/errors.ts";
import { LESSONS } from "./lessons.ts";
import { MISTAKES } from "./mistakes.ts";
import { DEFAULT_PLAN, LAB_SYSTEMS, type RunPlan } from "./run_plan.ts";

const MAX_SAFE = Number.MAX_SAFE_INTEGER;

/** What a link holds: a run, and the moment to show. */
export interface Link {
  readonly plan: RunPlan;
  readonly atMs: number;
}

/** The fragment of a URL without its `#`. */
export function linkText({ plan, atMs }: Link): string {
  const fields = new URLSearchParams();
  const usual = usualPlan(plan.lesson);
  if (plan.lesson !== null) fields.set("lesson", plan.lesson);
  for (const name of ["world", "system", "nodes", "seed", "mistake"] as const) {
    if (plan[name] !== null && plan[name] !== usual[name]) fields.set(name, String(plan[name]));
  }
  if (plan.leases !== usual.leases) fields.set("leases", "yes");
  if (plan.faults !== null) fields.set("faults", plan.faults.join(","));
  for (const { atMs, text } of plan.actions) fields.append("do", `${atMs} ${text}`);
  if (atMs > 0) fields.set("at", String(atMs));
  return fields.toString();
}

/** The run in the fragment of a URL. Throws `invalid_argument` where it is none. */
export function parseLink(text: string): Link {
  const fields = new URLSearchParams(text);
  const lesson = nameOf(fields, "lesson", LESSONS);
  const usual = usualPlan(lesson);
  const world = fields.get("world") ?? usual.world;
  const system = fields.get("system") ?? (world === "sim" ? "atm" : usual.system);
  if (!isOneOf(LAB_SYSTEMS, system)) throw wrong(`system ${system}`);
  if (!isOneOf(["lab", "sim"] as const, world)) throw wrong(`world ${world}`);
  const actions = fields.getAll("do").map((line) => {
    const [, atText, action] = /^(\d+(?:\.\d+)?) (.+)$/.exec(line) ?? [];
    if (action === undefined) throw wrong(`action ${line}`);
    return { atMs: Number(atText), text: action };
  });
  return {
    plan: {
      system,
      world,
      nodes: numberOf(fields, "nodes", world === "sim" ? 1 : 3, 7) ?? usual.nodes,
      seed: numberOf(fields, "seed") ?? usual.seed,
      leases: usual.leases || fields.get("leases") === "yes",
      faults: fields.get("faults")?.split(",").filter((kind) => kind !== "") ?? null,
      lesson,
      mistake: nameOf(fields, "mistake", MISTAKES),
      actions: actions.sort((left, right) => left.atMs - right.atMs),
    },
    atMs: numberOf(fields, "at") ?? 0,
  };
}

/** The plan of a lesson, or of free play: a link names only what differs from it. */
export function usualPlan(lesson: string | null): RunPlan {
  return lesson === null ? DEFAULT_PLAN : { ...DEFAULT_PLAN, ...LESSONS[lesson].plan, lesson };
}

/** Null where the link has no such field. */
function numberOf(fields: URLSearchParams, name: string, min = 0, max = MAX_SAFE): number | null {
  const text = fields.get(name);
  if (text === null) return null;
  const value = Number(text);
  const whole = name === "at" || Number.isInteger(value);
  if (text === "" || !whole || !(value >= min && value <= max)) throw wrong(`${name} ${text}`);
  return value;
}

function nameOf(fields: URLSearchParams, name: string, known: object): string | null {
  const text = fields.get(name);
  if (text !== null && !Object.hasOwn(known, text)) throw wrong(`${name} ${text}`);
  return text;
}

function isOneOf<Word extends string>(words: readonly Word[], text: string): text is Word {
  return (words as readonly string[]).includes(text);
}

function wrong(what: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot read the link: ${what} is not known`);
}
