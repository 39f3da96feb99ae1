// This module draws the timeline of the cluster's past states: one row per server, a row of
// administrative operations, and charts of message rate and consumer lag.

import { html, useEffect, useRef, useState } from "../preact.js";
import { duration, formatCompact } from "../shared/formatters.js";
import { localParts, time } from "../shared/times.js";
import { MEASURED_MS } from "./past.js";

/**
 * The minimum width of the name column. `MAX_NAME_FRACTION` is its maximum fraction of the total width.
 */
const MIN_NAME_WIDTH = 74;
const MAX_NAME_FRACTION = 0.3;
const ROW_HEIGHT = 26;
const NAME_HEIGHT = 18;
const CHART_HEIGHT = 56;
const GAP = 24;
const CHARACTER_WIDTH = 7;

/**
 * The states in which a server is down: not running (`gone`), unresponsive (`silent`), or without
 * its data (`lost`).
 */
const DOWN_STATES = new Set(["gone", "silent", "lost"]);

/** How each kind of state without a record is shown. `kind` is the CSS class of its box. */
export const GAPS = {
  outage: {
    kind: "outage",
    level: "trouble",
    label: "Outage",
    text: "The managers had no majority or no leader",
  },
  before_outage: {
    kind: "outage unsure",
    level: "trouble",
    label: "Outage",
    text:
      "The managers had no majority or were not running, for all of this period or its last part",
  },
  unknown: { kind: "blank", level: "unknown", label: "Unknown", text: "This time has no record" },
};

export const gapsOf = (states, untilMs) => spansOf(states, untilMs, ({ gap = null }) => gap);

/** What follows the text of an operation that was neither refused nor has failed, by outcome. */
const ACCEPTED = { done: "", started: ", started" };

export function describeOperation({ timeMs, who, act, outcome }) {
  return `${time(timeMs)} ${who}: ${act}${ACCEPTED[outcome] ?? `, not done: ${outcome}`}`;
}

export function useWidth() {
  const box = useRef(null);
  const [width, setWidth] = useState(900);
  useEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => setWidth(contentRect.width));
    observer.observe(box.current);
    return () => observer.disconnect();
  }, []);
  return [box, Math.max(280, width)];
}

/** Returns the time spans in which `valueOf` gives the same non-null value. */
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
    label && width > label.length * CHARACTER_WIDTH &&
    html`<text x=${left + 4} y=${top + 14}>${label}</text>`
  }</g>`;
}

/** Draws a server's name in full. A name that is wider than the timeline is squeezed. */
function ServerName({ id, y, right }) {
  const textLength = id.length * CHARACTER_WIDTH > right ? right : undefined;
  return html`
    <text class="name" x="0" y=${y} textLength=${textLength}
      lengthAdjust="spacingAndGlyphs">${id}</text>
  `;
}

/**
 * Returns the left edge of the rows, and the height of the line above each row that holds the
 * server's name. That height is 0 if all names fit beside the rows.
 */
function layoutOf(servers, width) {
  const nameWidth = (Math.max(0, ...servers.map((name) => name.length)) + 2) * CHARACTER_WIDTH;
  return nameWidth > Math.max(MIN_NAME_WIDTH, width * MAX_NAME_FRACTION)
    ? { left: MIN_NAME_WIDTH, nameHeight: NAME_HEIGHT }
    : { left: Math.max(MIN_NAME_WIDTH, nameWidth), nameHeight: 0 };
}

function ServerRow({ id, top, nameHeight, states, untilMs, x, right }) {
  const serverSample = ({ servers }) => servers?.[id];
  const unhealthySpans = spansOf(states, untilMs, (state) => {
    const [serverState = "alive"] = serverSample(state) ?? [];
    return serverState === "alive" ? null : serverState;
  });
  const leaderSpans = spansOf(
    states,
    untilMs,
    (state) => serverSample(state)?.[1] > 0 || serverSample(state)?.[3] ? "leads" : null,
  );
  const repairSpans = spansOf(
    states,
    untilMs,
    (state) => (serverSample(state)?.[2] ?? 0) > 0 ? "repairs" : null,
  );
  const formatSpan = ({ fromMs, untilMs: endMs }) => `${time(fromMs)} to ${time(endMs)}`;
  return html`
    <${ServerName} id=${id} y=${nameHeight > 0 ? top - 2 : top + 17} right=${right} />
    <line class="grid" x1=${x(0)} x2=${right} y1=${top + ROW_HEIGHT} y2=${top + ROW_HEIGHT} />
    ${unhealthySpans.map((span) =>
      html`
        <${Box} x=${x} span=${span} top=${top + 3} height=${ROW_HEIGHT - 6}
          kind=${DOWN_STATES.has(span.value) ? "down" : "cut"} label=${span.value}
          title=${`${id} ${span.value}, ${formatSpan(span)}`} />
      `
    )}
    ${leaderSpans.map((span) =>
      html`
        <${Box} x=${x} span=${span} top=${top + 4} height=${4} kind="leads"
          title=${`${id} leads, ${formatSpan(span)}`} />
      `
    )}
    ${repairSpans.map((span) =>
      html`
        <${Box} x=${x} span=${span} top=${top + ROW_HEIGHT - 7} height=${5}
          kind="repairs" title=${`${id} repairs replicas, ${formatSpan(span)}`} />
      `
    )}
  `;
}

const longestLagMs = ({ behind }) => behind && Math.max(0, ...Object.values(behind));

/**
 * Draws one metric as a step chart. Each value covers the time since the previous record. `zero`
 * describes an empty chart of a metric whose small values are not recorded.
 */
function Plot({ title, zero, format, states, valueOf, top, x, right }) {
  const points = states.filter(({ figures }) => figures !== undefined && valueOf(figures) !== null);
  const maximum = Math.max(...points.map(({ figures }) => valueOf(figures)), 0);
  const bottom = top + CHART_HEIGHT;
  const bars = points.map((state, at) => {
    const fromMs = Math.max(points[at - 1]?.timeMs ?? -Infinity, state.timeMs - MEASURED_MS);
    const height = maximum === 0 ? 0 : valueOf(state.figures) / maximum * CHART_HEIGHT;
    const [left, until] = [x(fromMs), x(state.timeMs)].map((value) => value.toFixed(1));
    return `M${left} ${bottom}V${(bottom - height).toFixed(1)}H${until}V${bottom}Z`;
  });
  const range = maximum === 0 && zero ? zero : `up to ${format(maximum)}`;
  return html`
    <text x=${x(0)} y=${top - 6}>${title}, ${range}</text>
    <path class="figure" d=${bars.join("")} />
    <line class="grid" x1=${x(0)} x2=${right} y1=${bottom} y2=${bottom} />
  `;
}

const STEPS_MS = [60, 300, 900, 3_600, 10_800, 21_600].map((seconds) => seconds * 1_000);

function Axis({ fromMs, untilMs, x, y, right }) {
  const maximum = Math.max(2, Math.floor((right - x(0)) / 70));
  const stepMs = STEPS_MS.find((step) => (untilMs - fromMs) / step <= maximum) ?? STEPS_MS.at(-1);
  const offsetMs = new Date(untilMs).getTimezoneOffset() * 60_000;
  const first = Math.ceil((fromMs - offsetMs) / stepMs) * stepMs + offsetMs;
  const marks = [];
  for (let atMs = first; atMs < untilMs; atMs += stepMs) marks.push(atMs);
  // A label is centred on its time, so one at the edge would be cut off.
  return marks.filter((atMs) => x(atMs) < right - 16).map((atMs) =>
    html`<text class="time" x=${x(atMs)} y=${y}>${localParts(atMs).clock.slice(0, 5)}</text>`
  );
}

/**
 * Returns the time that a key press selects. Null means the present, and undefined means no change.
 */
function timeAfterKey(key, states, selectedMs, untilMs) {
  return {
    ArrowLeft: () => states.findLast(({ timeMs }) => timeMs < selectedMs)?.timeMs,
    ArrowRight: () => states.find(({ timeMs }) => timeMs > selectedMs)?.timeMs ?? null,
    PageUp: () => selectedMs - 3_600_000,
    PageDown: () => Math.min(untilMs, selectedMs + 3_600_000),
    Home: () => states[0]?.timeMs,
    End: () => null,
    Escape: () => null,
  }[key]?.();
}

/** Draws one dot for each administrative operation. */
function OperationsRow({ operations, top, left, right, x }) {
  const bottom = top + ROW_HEIGHT;
  return html`
    <text class="name" x="0" y=${top + 17}>operations</text>
    <line class="grid" x1=${left} x2=${right} y1=${bottom} y2=${bottom} />
    ${operations.map((operation) =>
      html`
        <circle class=${operation.outcome in ACCEPTED ? "act" : "act refused"} cx=${x(
          operation.timeMs,
        )} cy=${top + 13} r="4">
          <title>${describeOperation(operation)}</title>
        </circle>
      `
    )}
  `;
}

/**
 * Draws the timeline. `chosenMs` is the selected time. `choose` is called with a new time, or with
 * null for the present.
 */
export function Timeline({ states, acts: actions, fromMs, untilMs, chosenMs, choose }) {
  const [box, width] = useWidth();
  const visibleStates = states.filter(({ timeMs }, at) =>
    timeMs < untilMs && (states[at + 1]?.timeMs ?? Infinity) > fromMs
  );
  const servers = [
    ...new Set(visibleStates.toReversed().flatMap((state) => Object.keys(state.servers ?? {}))),
  ];
  const { left, nameHeight } = layoutOf(servers, width);
  const right = width - 2;
  const x = (atMs) =>
    left + Math.min(Math.max((atMs - fromMs) / (untilMs - fromMs), 0), 1) * (right - left);
  const operationsTop = servers.length * (nameHeight + ROW_HEIGHT);
  const rateTop = operationsTop + ROW_HEIGHT + GAP;
  const lagTop = rateTop + CHART_HEIGHT + GAP;
  const bottom = lagTop + CHART_HEIGHT;
  const gaps = gapsOf(visibleStates, untilMs);
  const pick = ({ clientX, currentTarget }) => {
    const at = clientX - currentTarget.getBoundingClientRect().left;
    if (at >= left) choose(fromMs + (at - left) / (right - left) * (untilMs - fromMs));
  };
  const move = (event) => {
    const target = timeAfterKey(event.key, states, chosenMs ?? untilMs, untilMs);
    if (target === undefined) return;
    event.preventDefault();
    choose(target);
  };
  const scaleProps = { x, right };
  const visibleOperations = (actions ?? [])
    .filter(({ timeMs }) => timeMs >= fromMs && timeMs <= untilMs);
  return html`
    <div class="timeline" ref=${box}>
      <svg width=${width} height=${bottom + 20} role="slider" tabindex="0" aria-label="Moment"
        aria-valuemin=${fromMs} aria-valuemax=${untilMs} aria-valuenow=${chosenMs ?? untilMs}
        aria-valuetext=${chosenMs === null
          ? "now"
          : time(chosenMs)} onClick=${pick} onKeyDown=${move}>
          ${servers.map((id, at) =>
            html`
              <${ServerRow} key=${id} id=${id} top=${at * (nameHeight + ROW_HEIGHT) + nameHeight}
                nameHeight=${nameHeight} states=${visibleStates} untilMs=${untilMs}
                ...${scaleProps} />
            `
          )}
          <${OperationsRow} top=${operationsTop} left=${left} ...${scaleProps}
            operations=${visibleOperations} />
          ${gaps.map((span) =>
            html`
              <${Box} x=${x} span=${span} top=${0} height=${operationsTop}
                kind=${GAPS[span.value].kind} title=${GAPS[span.value].text} />
            `
          )}
          <${Plot} title="Messages/s" format=${formatCompact} states=${visibleStates}
            valueOf=${({ rate }) => rate} top=${rateTop} ...${scaleProps} />
          <${Plot} title="Lag of running consumers" zero="below 10 s" format=${duration} states=${visibleStates}
            valueOf=${longestLagMs} top=${lagTop} ...${scaleProps} />
          <${Axis} fromMs=${fromMs} untilMs=${untilMs} y=${bottom + 15} ...${scaleProps} />
          ${chosenMs !== null && html`
            <line class="chosen" x1=${x(chosenMs)} x2=${x(chosenMs)} y1="0" y2=${bottom} />
          `}
        </svg>
    </div>
  `;
}
