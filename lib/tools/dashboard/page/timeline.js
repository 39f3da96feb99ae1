// Lanes for servers and operations over time, and what was written and read below them.

import { html, useEffect, useRef, useState } from "./preact.js";
import { brief, duration, time } from "./parts.js";

/** Room for names: at least this, and at most this share of the width. */
const NAMES = 74;
const NAMES_SHARE = 0.3;
const LANE = 26;
const CHART = 56;
const GAP = 24;
const LETTER = 7;

const DOWN = new Set(["gone", "silent", "lost"]);

function useWidth() {
  const box = useRef(null);
  const [width, setWidth] = useState(900);
  useEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => setWidth(contentRect.width));
    observer.observe(box.current);
    return () => observer.disconnect();
  }, []);
  return [box, Math.max(280, width)];
}

/** Times in which `valueOf` the states is the same and not null. */
function spansOf(states, untilMs, valueOf) {
  const spans = [];
  states.forEach((state, at) => {
    const value = valueOf(state);
    const endMs = states[at + 1]?.timeMs ?? untilMs;
    const last = spans.at(-1);
    if (last?.value === value && last.untilMs === state.timeMs) last.untilMs = endMs;
    else if (value !== null) spans.push({ value, fromMs: state.timeMs, untilMs: endMs });
  });
  return spans;
}

function Box({ x, span, top, height, kind, label, title }) {
  const left = x(span.fromMs);
  if (x(span.untilMs) <= x(0)) return null;
  const width = Math.max(2, x(span.untilMs) - left);
  return html`<g><rect class=${kind} x=${left} y=${top} width=${width} height=${height}><title>${title}</title></rect>
    ${
    label && width > label.length * LETTER &&
    html`<text x=${left + 4} y=${top + 14}>${label}</text>`
  }</g>`;
}

/** As much of a name as there is room for; its end tells servers of one machine apart. */
function cut(name, room) {
  const most = Math.floor(room / LETTER) - 1;
  return name.length <= most ? name : `…${name.slice(1 - most)}`;
}

function Lane({ id, top, states, untilMs, x, right }) {
  const of = ({ servers, isUnknown }) => isUnknown ? undefined : servers[id];
  const bad = spansOf(states, untilMs, (state) => {
    const [is = "alive"] = of(state) ?? [];
    return is === "alive" ? null : is;
  });
  const leads = spansOf(states, untilMs, (state) => (of(state)?.[1] ?? 0) > 0 ? "leads" : null);
  const repairs = spansOf(states, untilMs, (state) => (of(state)?.[2] ?? 0) > 0 ? "repairs" : null);
  const when = ({ fromMs, untilMs: endMs }) => `${time(fromMs)} to ${time(endMs)}`;
  return html`
    <text class="name" x="0" y=${top + 17}>${cut(id, x(0))}<title>${id}</title></text>
    <line class="grid" x1=${x(0)} x2=${right} y1=${top + LANE} y2=${top + LANE} />
    ${bad.map((span) =>
      html`
        <${Box} x=${x} span=${span} top=${top + 3} height=${LANE - 6}
          kind=${DOWN.has(span.value) ? "down" : "cut"} label=${span.value}
          title=${`${id} ${span.value}, ${when(span)}`} />
      `
    )}
    ${leads.map((span) =>
      html`
        <${Box} x=${x} span=${span} top=${top + 4} height=${4} kind="leads"
          title=${`${id} leads, ${when(span)}`} />
      `
    )}
    ${repairs.map((span) =>
      html`
        <${Box} x=${x} span=${span} top=${top + LANE - 7} height=${5}
          kind="repairs" title=${`${id} repairs replicas, ${when(span)}`} />
      `
    )}
  `;
}

const longest = ({ behind }) => behind && Math.max(0, ...Object.values(behind));

/** Steps of one figure, from the moment before to its own. */
function Plot({ title, format, states, valueOf, top, x, right }) {
  const points = states.filter(({ figures }) => figures !== undefined && valueOf(figures) !== null);
  const most = Math.max(...points.map(({ figures }) => valueOf(figures)), 0);
  const bottom = top + CHART;
  const bars = points.map((state, at) => {
    const fromMs = Math.max(points[at - 1]?.timeMs ?? -Infinity, state.timeMs - 70_000);
    const height = most === 0 ? 0 : valueOf(state.figures) / most * CHART;
    const [left, until] = [x(fromMs), x(state.timeMs)].map((value) => value.toFixed(1));
    return `M${left} ${bottom}V${(bottom - height).toFixed(1)}H${until}V${bottom}Z`;
  });
  return html`
    <text x=${x(0)} y=${top - 6}>${title}, up to ${format(most)}</text>
    <path class="figure" d=${bars.join("")} />
    <line class="grid" x1=${x(0)} x2=${right} y1=${bottom} y2=${bottom} />
  `;
}

const STEPS_MS = [60, 300, 900, 3_600, 10_800, 21_600].map((seconds) => seconds * 1_000);

function Axis({ fromMs, untilMs, x, y, right }) {
  const most = Math.max(2, Math.floor((right - x(0)) / 70));
  const stepMs = STEPS_MS.find((step) => (untilMs - fromMs) / step <= most) ?? STEPS_MS.at(-1);
  const offsetMs = new Date(untilMs).getTimezoneOffset() * 60_000;
  const first = Math.ceil((fromMs - offsetMs) / stepMs) * stepMs + offsetMs;
  const marks = [];
  for (let atMs = first; atMs < untilMs; atMs += stepMs) marks.push(atMs);
  return marks.map((atMs) =>
    html`<text class="time" x=${x(atMs)} y=${y}>${time(atMs).slice(0, 5)}</text>`
  );
}

/** Where a key leads from the moment `now`: null is the present, undefined nowhere. */
function momentAfter(key, states, now, untilMs) {
  return {
    ArrowLeft: () => states.findLast(({ timeMs }) => timeMs < now)?.timeMs,
    ArrowRight: () => states.find(({ timeMs }) => timeMs > now)?.timeMs ?? null,
    PageUp: () => now - 3_600_000,
    PageDown: () => Math.min(untilMs, now + 3_600_000),
    Home: () => states[0]?.timeMs,
    End: () => null,
    Escape: () => null,
  }[key]?.();
}

/** `chosenMs`: the moment that is shown; `choose` gets another one, or null for the present. */
export function Timeline({ states, acts, fromMs, untilMs, chosenMs, choose }) {
  const [box, width] = useWidth();
  const names = Object.keys(states.findLast(({ servers }) => servers)?.servers ?? {});
  const longestName = Math.max(0, ...names.map((name) => name.length));
  const left = Math.min(Math.max(NAMES, (longestName + 2) * LETTER), width * NAMES_SHARE);
  const right = width - 2;
  const x = (atMs) =>
    left + Math.min(Math.max((atMs - fromMs) / (untilMs - fromMs), 0), 1) * (right - left);
  const shown = states.filter(({ timeMs }, at) =>
    timeMs < untilMs && (states[at + 1]?.timeMs ?? Infinity) > fromMs
  );
  const servers = [
    ...new Set(shown.toReversed().flatMap((state) => Object.keys(state.servers ?? {}))),
  ];
  const actsTop = servers.length * LANE;
  const rateTop = actsTop + LANE + GAP;
  const lagTop = rateTop + CHART + GAP;
  const bottom = lagTop + CHART;
  const gaps = spansOf(shown, untilMs, ({ isUnknown }) => isUnknown ? "unknown" : null);
  const pick = ({ clientX, currentTarget }) => {
    const at = clientX - currentTarget.getBoundingClientRect().left;
    if (at >= left) choose(fromMs + (at - left) / (right - left) * (untilMs - fromMs));
  };
  const move = (event) => {
    const target = momentAfter(event.key, states, chosenMs ?? untilMs, untilMs);
    if (target === undefined) return;
    event.preventDefault();
    choose(target);
  };
  const places = { x, right };
  return html`
    <div class="timeline" ref=${box}>
      <svg width=${width} height=${bottom + 20} role="slider" tabindex="0" aria-label="Moment"
        aria-valuemin=${fromMs} aria-valuemax=${untilMs} aria-valuenow=${chosenMs ?? untilMs}
        aria-valuetext=${chosenMs === null
          ? "now"
          : time(chosenMs)} onClick=${pick} onKeyDown=${move}>
          ${servers.map((id, at) =>
            html`
              <${Lane} key=${id} id=${id} top=${at * LANE} states=${shown} untilMs=${untilMs}
                ...${places} />
            `
          )}
          <text class="name" x="0" y=${actsTop + 17}>operations</text>
          <line class="grid" x1=${left} x2=${right} y1=${actsTop + LANE} y2=${actsTop + LANE} />
          ${(acts ?? []).filter(({ timeMs }) => timeMs >= fromMs && timeMs <= untilMs).map((act) =>
            html`
              <circle class="act" cx=${x(act.timeMs)} cy=${actsTop + 13} r="4">
                <title>${time(act.timeMs)} ${act.who}: ${act.act}</title>
              </circle>
            `
          )}
          ${gaps.map((span) =>
            html`
              <${Box} x=${x} span=${span} top=${0} height=${actsTop}
                kind="blank" title="No manager led" />
            `
          )}
          <${Plot} title="Messages in, a second" format=${brief} states=${shown}
            valueOf=${({ rate }) => rate} top=${rateTop} ...${places} />
          <${Plot} title="Groups behind for" format=${duration} states=${shown}
            valueOf=${longest} top=${lagTop} ...${places} />
          <${Axis} fromMs=${fromMs} untilMs=${untilMs} y=${bottom + 15} ...${places} />
          ${chosenMs !== null && html`
            <line class="chosen" x1=${x(chosenMs)} x2=${x(chosenMs)} y1="0" y2=${bottom} />
          `}
        </svg>
    </div>
  `;
}
