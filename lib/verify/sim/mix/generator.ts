/**
 * This module draws the plan of a seed. As in swarm testing, each seed leaves out most workloads,
 * commands and faults, because a feature that is always present hides the states that only its
 * absence reaches.
 */

import { Prng } from "../../../base/prng.ts";
import { ACTIONS, ALL_ACTIONS, type CatalogEntry, workloadNamed, WORKLOADS } from "./catalog.ts";
import { drawCluster } from "./cluster_plan.ts";
import { Draft } from "./draft.ts";
import { LASTING_FAULTS } from "./faults/lasting.ts";
import {
  type DrawingSetting,
  FRONT_ENDS,
  type Plan,
  type PlannedEvent,
  type Setting,
} from "./plan.ts";
import { drawUsers, userOfWorkload } from "./users.ts";
import { weightedPick } from "./weights.ts";
import type { AnyWorkload } from "./workload.ts";
import { withBudgets } from "./budgets.ts";
import { narrowed, type Selection } from "./selection.ts";
import { MARGIN_BYTES } from "./faults/full_disks.ts";

/** An action that a seed has enabled. */
interface Choice extends CatalogEntry {
  readonly weight: number;
  readonly settings: unknown;
}

/** A short period of a plan, and the share of the events that happen in it. */
interface Burst {
  readonly fromMs: number;
  readonly forMs: number;
  readonly share: number;
}

/** The share of the commands and of the faults that a seed enables. */
const SHARES = { operator: [0, 0.15, 0.3, 0.6], fault: [0, 0.08, 0.15, 0.15, 0.3] } as const;
/** A workload's own commands are enabled more often, because they need that workload too. */
const OWN_SHARES = [0.2, 0.5, 0.8];
const LASTING_FAULT_PROBABILITY = 0.15;
const BURST_PROBABILITY = 0.5;
/** Real managers always reserve space. Writing it takes time, so only plans that need it do. */
const MANAGER_SPARE_BYTES = 256 * 1024;

function generatorOf(seed: number): Prng {
  return new Prng(seed ^ 0x6d1c5);
}

/** Returns the workloads that the plan of a seed has, and draws nothing else. */
export function workloadsOf(seed: number, selection: Selection): AnyWorkload[] {
  return chooseWorkloads(generatorOf(seed).fork(), narrowed(seed, selection));
}

/** Returns the setting from which the events of a seed are drawn. */
export function settingOf(seed: number, selection: Selection): Setting {
  return drawSetting(seed, generatorOf(seed).fork(), narrowed(seed, selection));
}

export function drawPlan(seed: number, given: Selection = {}): Plan {
  const selection = narrowed(seed, given);
  const random = generatorOf(seed);
  const setting = drawSetting(seed, random.fork(), selection);
  const declared = setting.workloads.map(({ name }) => workloadNamed(name)!);
  const drawing = {
    ...setting,
    requests: declared.flatMap(({ requests = [], requestsOf }, at) => [
      ...requests,
      ...requestsOf?.(setting.workloads[at].settings) ?? [],
    ]),
    ...selection.favoursHolds && { namedShare: 0.9 },
    programs: declared.flatMap(({ programs = [] }) => programs),
  };
  const choices = chooseActions(random.fork(), drawing, selection);
  const events = [
    ...drawEvents(random.fork(), drawing, choices, selection),
    ...drawAddedEvents(drawing, selection),
  ].sort((left, right) =>
    Number(right.isEarly ?? 0) - Number(left.isEarly ?? 0) || left.atMs - right.atMs
  );
  const damages = events.some(({ kind }) => ACTIONS.get(kind)!.action.damages);
  const staysFull = events.some(({ kind }) => kind.startsWith("lasting_full_disk"));
  const cluster = {
    ...setting.cluster,
    ...damages && { hasOracles: true },
    ...staysFull && { managerSpareBytes: MANAGER_SPARE_BYTES },
    ...events.some((event) => "marginShares" in event) && { diskMarginBytes: MARGIN_BYTES },
  };
  return { ...setting, cluster, events };
}

function chooseWorkloads(random: Prng, selection: Selection): AnyWorkload[] {
  const { addedWorkload } = selection;
  const drawn = selection.workloads?.(random, selection.kinds) ??
    drawWorkloads(random);
  // Only one workload can determine the cluster.
  const names = addedWorkload === undefined
    ? drawn
    : [...drawn.filter((name) => name !== "growth"), addedWorkload];
  return WORKLOADS.filter(({ name }) => names.includes(name));
}

function drawSetting(seed: number, random: Prng, selection: Selection): Setting {
  const chosen = chooseWorkloads(random, selection);
  const names = chosen.map(({ name }) => name);
  const { level } = selection;
  const cluster = {
    ...drawCluster(random.fork(), selection.shape?.(random)),
    ...level !== undefined && { isUpgraded: false, newLevel: level },
    ...selection.cluster,
  };
  const frontEnds = FRONT_ENDS.filter(() => random.chance(0.6));
  const draft = new Draft(
    cluster,
    drawUsers(random.fork(), names),
    frontEnds,
    names,
    selection.kinds,
    selection.workloads !== undefined,
  );
  const workloads = chosen.map((workload) => ({
    name: workload.name,
    user: userOfWorkload(random, draft.users),
    settings: workload.plan(random.fork(), draft),
  }));
  const loadMs = selection.loadMs ?? random.pick([3_000, 6_000, 6_000, 12_000, 12_000, 30_000]);
  const { users, topics } = draft;
  // The servers' gateways can act for users only if the cluster has a token.
  const secured = users.length === 0 ? draft.cluster : { ...draft.cluster, token: "secret" };
  // The judges of a preset expect its own cluster.
  const budgeted = selection.workloads
    ? secured
    : { ...withBudgets(seed, secured, names), syncsDirectoriesInBackground: true };
  const headerShare = random.pick([0, 0.5, 0.5, 1]);
  return { seed, cluster: budgeted, users, frontEnds, headerShare, topics, workloads, loadMs };
}

function drawWorkloads(random: Prng): string[] {
  const draw = () => weightedPick(random, WORKLOADS, ({ weight = 1 }) => weight).name;
  return [...new Set(Array.from({ length: random.pick([1, 1, 2, 2, 3, 4]) }, draw))];
}

function chooseActions(random: Prng, setting: DrawingSetting, selection: Selection): Choice[] {
  const shares = { operator: random.pick(SHARES.operator), fault: random.pick(SHARES.fault) };
  const ownShare = random.pick(OWN_SHARES);
  const { kinds, candidates } = selection;
  const possible = possibleActions(random, setting)
    .filter(({ kind, action }) =>
      action.role === "client" || (kinds ?? candidates ?? [kind]).includes(kind)
    );
  const favoured = favouredKinds(setting);
  const isEnabled = ({ kind, action: { role }, workload }: Choice) => {
    if (role === "client") return random.chance(0.85);
    if (kinds !== undefined) return true;
    const isOwn = workload !== null || favoured.includes(kind);
    return random.chance(isOwn || candidates ? ownShare : shares[role]);
  };
  const lasting = possible.filter(({ kind }) => kind in LASTING_FAULTS);
  const passing = possible.filter((choice) => !lasting.includes(choice) && isEnabled(choice));
  const hasLasting = lasting.length > 0 &&
    random.chance(kinds === undefined ? LASTING_FAULT_PROBABILITY : 0.8);
  if (!hasLasting) return passing;
  // A lasting fault and a damaged replica together are more than a cluster tolerates.
  return [...passing.filter(({ action }) => !action.damages), random.pick(lasting)];
}

function favouredKinds({ workloads }: Setting): string[] {
  return workloads.flatMap(({ name }) => workloadNamed(name)!.favours ?? []);
}

function possibleActions(random: Prng, setting: DrawingSetting): Choice[] {
  const favoured = favouredKinds(setting);
  return ALL_ACTIONS.flatMap((entry) => {
    if (entry.action.addedShare !== undefined) return [];
    const owner = setting.workloads.find(({ name }) => name === entry.workload?.name);
    if (entry.workload !== null && !owner) return [];
    if (entry.action.appliesTo?.(setting, owner?.settings) === false) return [];
    const factors = favoured.includes(entry.kind) ? [1, 3, 6] : [1, 1, 3];
    const weight = (entry.action.weight ?? 1) * random.pick(factors);
    return [{ ...entry, weight, settings: owner?.settings }];
  });
}

function drawEvents(
  random: Prng,
  setting: DrawingSetting,
  choices: readonly Choice[],
  { favoursHolds, workloads }: Selection,
): PlannedEvent[] {
  const events: PlannedEvent[] = [];
  // The programs of a preset run all the time, so its faults meet them without a burst.
  const burst = workloads === undefined ? drawBurst(random, setting) : null;
  const add = (among: readonly Choice[], counts: readonly number[]) => {
    for (let count = random.pick(counts); count > 0; count -= 1) {
      const open = among.filter(({ kind, action: { atMost = Infinity } }) =>
        atMost === Infinity || events.filter((event) => event.kind === kind).length < atMost
      );
      if (open.length === 0) return;
      const choice = weightedPick(random, open, ({ weight }) => weight);
      const fields = choice.action.draw(random, setting, choice.settings);
      const time = drawTime(random, setting, choice, events, burst);
      events.push({ kind: choice.kind, ...time, ...fields });
    }
  };
  const withRole = (role: string, workload?: AnyWorkload) =>
    choices.filter((choice) =>
      choice.action.role === role && !(choice.kind in LASTING_FAULTS) &&
      (workload === undefined || choice.workload === workload)
    );
  for (const { name } of setting.workloads) {
    add(withRole("client", workloadNamed(name)), [10, 30, 60]);
  }
  for (const choice of possibleActions(random, setting)) {
    const count = choice.action.atLeast?.(setting, choice.settings) ?? 0;
    if (count > 0) add([choice], [count]);
  }
  add(withRole("operator"), [3, 8, 20]);
  add(withRole("fault").filter(({ action }) => !action.precedesEvent), [1, 3, 8]);
  add(
    withRole("fault").filter(({ action }) => action.precedesEvent),
    favoursHolds ? [8, 20] : [2, 6, 15],
  );
  add(choices.filter(({ kind }) => kind in LASTING_FAULTS), [1]);
  return events;
}

/** Draws the actions that have an `addedShare`. A preset gets them only if it names them. */
function drawAddedEvents(
  setting: DrawingSetting,
  { kinds, candidates, workloads }: Selection,
): PlannedEvent[] {
  const random = new Prng(setting.seed ^ 0x1eade5);
  return ALL_ACTIONS.flatMap(({ kind, action }) => {
    const { addedShare } = action;
    if (addedShare === undefined || action.appliesTo?.(setting, undefined) === false) return [];
    const isAllowed = (kinds ?? candidates)?.includes(kind) ?? workloads === undefined;
    if (!isAllowed || (kinds === undefined && !random.chance(addedShare))) return [];
    // The first event is early, so that most faults meet its effect.
    return Array.from({ length: random.pick([1, 2, 4]) }, (_, at) => ({
      kind,
      atMs: random.below(Math.ceil(setting.loadMs / (at === 0 ? 4 : 1))),
      ...action.draw(random, setting, undefined),
    }));
  });
}

/** Events that are spread over a whole run rarely coincide in threes, as many faults require. */
function drawBurst(random: Prng, { loadMs }: Setting): Burst | null {
  if (!random.chance(BURST_PROBABILITY)) return null;
  const forMs = Math.min(loadMs, random.pick([100, 400, 1_500]));
  return { fromMs: random.below(1 + (loadMs - forMs >> 1)), forMs, share: random.pick([0.5, 0.9]) };
}

/** Many events closely follow another one, because most races last only milliseconds. */
function drawTime(
  random: Prng,
  { loadMs }: Setting,
  { action }: Choice,
  events: readonly PlannedEvent[],
  burst: Burst | null,
): Pick<PlannedEvent, "atMs" | "isEarly"> {
  if (action.mayBeEarly && random.chance(0.05)) return { atMs: random.below(2_000), isEarly: true };
  if (action.precedesCommand && random.chance(0.7)) {
    const commands = events.filter(({ kind, isEarly }) =>
      !isEarly && ACTIONS.get(kind)!.action.role === "operator"
    );
    const times = commands.map(({ atMs }) => Math.max(0, atMs - 1));
    if (times.length > 0) {
      const isFirst = action.spansCommands && random.chance(0.8);
      return { atMs: isFirst ? Math.min(...times) : random.pick(times) };
    }
  }
  const other = events.length === 0 ? null : random.pick(events);
  if (other === null || other.isEarly || (!action.precedesEvent && random.chance(0.55))) {
    const { fromMs = 0, forMs = loadMs } = burst && random.chance(burst.share) ? burst : {};
    return { atMs: fromMs + random.below(forMs) };
  }
  const offsetMs = action.precedesEvent ? -1 : random.below(random.pick([1, 4, 30, 600]));
  return { atMs: Math.max(0, Math.min(loadMs - 1, other.atMs + offsetMs)) };
}
