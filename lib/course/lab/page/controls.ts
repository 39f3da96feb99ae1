/** This module renders the form that configures a run, and the playback controls. */

import { html, type VNode } from "./preact.ts";
import { LESSONS } from "../engine/lessons.ts";
import { defaultPlanOf } from "../engine/link.ts";
import { MISTAKES } from "../engine/mistakes.ts";
import { LAB_SYSTEMS, type LabSystem, type RunPlan } from "../engine/run_plan.ts";
import type { PageEvent } from "./browser.ts";
import { timeText } from "./feed.ts";
import { type Player, SPEEDS } from "./player.ts";

const SYSTEM_NAMES: Readonly<Record<LabSystem, string>> = {
  log: "plain log",
  atm: "bank",
  kv: "key-value store",
  queue: "queue partition",
};

/** The minimum time span of the slider. */
const MIN_SPAN_MS = 10_000;

export function RunForm(
  { plan, nodes, open }: {
    readonly plan: RunPlan;
    /** The actual number of nodes, which in a `sim` run is determined by the seed. */
    readonly nodes: number;
    readonly open: (plan: Partial<RunPlan>) => void;
  },
): VNode {
  const change = (name: keyof RunPlan, read: (text: string) => unknown) => (event: PageEvent) =>
    open({
      ...plan,
      lesson: null,
      actions: [],
      world: "lab",
      faults: null,
      [name]: read(event.currentTarget.value),
    });
  const openLesson = (event: PageEvent) => open(defaultPlanOf(event.currentTarget.value || null));
  return html`
    <form class="run" onSubmit=${(event: PageEvent) => event.preventDefault()}>
      <label class="always">Lesson <select value=${plan.lesson ?? ""} onChange=${openLesson}>
        <option value="">free play</option>
        ${Object.entries(LESSONS).map(([name, { title, summary }]) =>
          html`<option value=${name} title=${summary}>${title}</option>`
        )}
      </select></label>
      <label>System <select value=${plan.system} onChange=${change("system", (text) => text)}>
        ${LAB_SYSTEMS.map((name) => html`<option value=${name}>${SYSTEM_NAMES[name]}</option>`)}
      </select></label>
      <label>Nodes <select value=${nodes} onChange=${change("nodes", Number)}>
        ${[...new Set([nodes, 3, 4, 5, 6, 7])].sort().map((count) =>
          html`<option value=${count}>${count}</option>`
        )}
      </select></label>
      <label>Seed <input type="number" min="0" max="999999999" key=${plan.seed} defaultValue=${plan
        .seed}
        onChange=${change("seed", (text) => Math.max(0, Math.floor(Number(text))))} /></label>
      <label>Mistake <select value=${plan.mistake ?? ""}
        onChange=${change("mistake", (text) => text || null)}>
        <option value="">none</option>
        ${Object.entries(MISTAKES).map(([name, { title }]) =>
          html`<option value=${name}>${title}</option>`
        )}
      </select></label>
    </form>
  `;
}

export function PlaybackControls(
  { player, toggle, step, stepMessage, seek, setSpeed }: {
    readonly player: Pick<Player, "playing" | "speed" | "nowMs" | "reachedMs">;
    readonly toggle: () => void;
    readonly step: () => void;
    readonly stepMessage: () => void;
    readonly seek: (atMs: number) => void;
    readonly setSpeed: (speed: number) => void;
  },
): VNode {
  const { playing, speed, nowMs, reachedMs } = player;
  const spanMs = Math.max(MIN_SPAN_MS, reachedMs);
  return html`
    <div class="transport" role="group" aria-label="Playback">
      <button type="button" title="Back to the beginning (Home)"
        onClick=${() => seek(0)}>Rewind</button>
      <button type="button" class="main" title="K" onClick=${toggle}>${playing
        ? "Pause"
        : "Play"}</button>
      <button type="button" class="wide" title="One event (E)" onClick=${step}>Event</button>
      <button type="button" title="To the next message (M)" onClick=${stepMessage}>Message</button>
      <label class="time"><span class="hidden">Time</span>
        <input type="range" min="0" max=${Math.ceil(spanMs)} step="1" value=${Math.round(nowMs)}
          aria-valuetext=${timeText(nowMs)}
          onInput=${(event: PageEvent) => seek(Number(event.currentTarget.value))} /></label>
      <output>${timeText(nowMs)}</output>
      <label><span class="wide">Speed </span><select aria-label="Speed" value=${speed}
        onChange=${(event: PageEvent) => setSpeed(Number(event.currentTarget.value))}>
        ${SPEEDS.map((speed) => html`<option value=${speed}>${speed}×</option>`)}
      </select></label>
    </div>
  `;
}
