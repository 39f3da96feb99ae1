/**
 * This module renders the report of a linearizability check as a self-contained HTML page. The page
 * lists the window, which is a minimal set of operations that cannot be ordered, and draws the
 * history of each object, that is, the clients' operations on that object. Each client has a row,
 * and each operation is a bar from its invocation to its response. The operations of the window are
 * red. The longest order that was found appears as numbered points joined by a line. Horizontal
 * distances show the order of the events, not their times.
 */

import { FAILURE_STYLE } from "../failure/style.ts";
import { escaped, failureHtml } from "../failure/view.ts";
import { SHARED_FILES } from "../../monitor/web/files.ts";
import { explain, nameOf, spanOf, windowSentence } from "./explain.ts";
import { failureOfHistory } from "./failure.ts";
import type { Operation } from "./history.ts";
import type { CheckReport, PartReport, Violation } from "./linearizability.ts";
import { describeOperation } from "./models/model.ts";

/**
 * The maximum number of operations in one picture. A longer history is reduced to the operations
 * around the window.
 */
const MAX_OPERATIONS = 400;
/** The maximum number of pictures on one page. */
const MAX_PARTS = 20;

const EVENT_WIDTH = 72;
const ROW_HEIGHT = 44;
const BAR_HEIGHT = 26;
const MARGIN = { left: 110, top: 12, right: 30, bottom: 12 } as const;

const STYLE = `
main { display: grid; grid-template-columns: minmax(0, 1fr); gap: 14px; padding: 14px 18px; }
main h2 { margin-top: 10px; }
td { font-family: var(--mono); }
.scroll { border: 1px solid var(--line); background: var(--card); }
.scroll svg { display: block; font: 11px var(--mono); }
.scroll text { fill: var(--text); }
.lane { stroke: var(--line); } .name { font-size: 12px; }
.bar { fill: var(--raised); stroke: var(--soft); }
.unknown .bar { stroke-dasharray: 5 3; }
.failed .bar { fill: var(--card); }
.window .bar { fill: var(--trouble-fill); stroke: var(--trouble); stroke-width: 2.5; }
.span { fill: var(--trouble); fill-opacity: 0.07; }
.order { fill: none; stroke: var(--text); stroke-opacity: 0.45; }
.point { fill: var(--text); }
.scroll .place { fill: var(--card); font-size: 9px; text-anchor: middle; }
`;

/** The script that scrolls each picture to the violation. */
const SCRIPT = `
document.querySelectorAll(".scroll").forEach(function (box) {
  var bar = box.querySelector(".blocked .bar");
  if (bar) box.scrollLeft = bar.getAttribute("x") - box.clientWidth / 2;
});
`;

const POLICY = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; " +
  "img-src data:";

/** Returns the HTML page for a report. */
export function renderPage(report: CheckReport): string {
  const { violation, verdict } = report;
  const parts = partsToShow(report);
  const hiddenParts = report.parts.length - parts.length;
  const title = `${verdict.replace("_", " ")} (${report.model})`;
  return [
    `<!DOCTYPE html>`,
    `<html lang="en"><head><meta charset="utf-8"/>`,
    `<meta http-equiv="Content-Security-Policy" content="${POLICY}"/>`,
    `<meta name="viewport" content="width=device-width, initial-scale=1"/>`,
    `<title>${escaped(title)}</title><link rel="icon" href="data:,"/>`,
    `<style>${SHARED_FILES["/web/style.css"]}${FAILURE_STYLE}${STYLE}</style></head><body>`,
    `<header class="top"><h1>${escaped(title)}</h1></header><main>`,
    violation === null ? explanation(report) : failureHtml(failureOfHistory(violation)),
    violation === null ? "" : windowTable(violation),
    LEGEND,
    ...parts.map((part) => partPicture(part, part === violation?.part ? violation : null)),
    hiddenParts > 0 ? `<p>Objects that are not shown: ${hiddenParts}.</p>` : "",
    `</main><script>${SCRIPT}</script></body></html>`,
    "",
  ].join("\n");
}

const LEGEND = "<p>Each row is a client, and each bar is an operation from its invocation to its " +
  "response. A dashed bar has an unknown outcome. The numbered points are the longest " +
  "order that was found. The red operations cannot be ordered.</p>";

/**
 * Returns only the object with the violation, if there is one. Otherwise it returns the undecided
 * objects before the others.
 */
function partsToShow({ violation, parts }: CheckReport): PartReport[] {
  if (violation !== null) return [violation.part];
  const isUndecided = ({ verdict }: PartReport) => verdict === "unknown";
  return [...parts.filter(isUndecided), ...parts.filter((part) => !isUndecided(part))]
    .slice(0, MAX_PARTS);
}

function explanation(report: CheckReport): string {
  return explain(report).map((line) => `<p>${escaped(line)}</p>`).join("\n");
}

function windowTable(violation: Violation): string {
  const rows = violation.window.map((operation) => {
    const link = `<a href="#operation-${operation.number}">${escaped(spanOf(operation))}</a>`;
    const cells = [escaped(operation.process), escaped(describeOperation(operation)), link];
    return `<tr>${cells.map((cell) => `<td>${cell}</td>`).join("")}</tr>`;
  });
  return [
    `<p>${escaped(windowSentence(violation))}</p>`,
    `<table><tr><th>process</th><th>operation</th><th>in flight</th></tr>`,
    ...rows,
    `</table>`,
  ].join("\n");
}

function partPicture(part: PartReport, violation: Violation | null): string {
  const visibleOperations = operationsToShow(part, violation);
  const { order, operations, stateAfter } = part;
  const hidden = operations.length - visibleOperations.length;
  const caption = `${order.length} of ${operations.length} operations in order, leading to ` +
    stateAfter + (hidden > 0 ? `; operations that are not shown: ${hidden}` : "");
  return [
    `<h2>${escaped(nameOf(part) || "the history")}</h2>`,
    `<p>${escaped(caption)}</p>`,
    `<div class="scroll" tabindex="0">`,
    new Drawing(visibleOperations, order, violation).svg(),
    `</div>`,
  ].join("\n");
}

/**
 * Returns all operations if they fit into a picture. Otherwise it returns those around the window,
 * or the first ones if there is no window.
 */
function operationsToShow({ operations }: PartReport, violation: Violation | null) {
  if (operations.length <= MAX_OPERATIONS) return operations;
  const last = violation === null ? 0 : operations.indexOf(violation.blocked);
  const end = Math.min(operations.length, Math.max(MAX_OPERATIONS, last + MAX_OPERATIONS / 8));
  const around = operations.slice(end - MAX_OPERATIONS, end);
  const earlier = violation?.window.filter((operation) => !around.includes(operation)) ?? [];
  return [...earlier, ...around];
}

class Drawing {
  /** Maps the position of each displayed event in the history to its column. */
  private readonly columns: ReadonlyMap<number, number>;
  private readonly rows: ReadonlyMap<string, number>;
  private readonly window: ReadonlySet<Operation>;
  /** Whether all operations have the same key, which is then shown only above the picture. */
  private readonly isOneObject: boolean;

  constructor(
    private readonly operations: readonly Operation[],
    private readonly order: readonly Operation[],
    private readonly violation: Violation | null,
  ) {
    const events = operations.flatMap(({ calledAt, returnedAt }) =>
      returnedAt === null ? [calledAt] : [calledAt, returnedAt]
    ).sort((left, right) => left - right);
    this.columns = new Map(events.map((event, column) => [event, column]));
    const processes = [...new Set(operations.map(({ process }) => process))].sort(byName);
    this.rows = new Map(processes.map((process, row) => [process, row]));
    this.window = new Set(violation?.window);
    this.isOneObject = operations.every(({ key }) => key === operations[0].key);
  }

  svg(): string {
    const width = this.x(this.columns.size) + MARGIN.right;
    const height = MARGIN.top + this.rows.size * ROW_HEIGHT + MARGIN.bottom;
    return [
      `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" ` +
      `viewBox="0 0 ${width} ${height}">`,
      this.windowSpan(height),
      ...[...this.rows.keys()].map((process) => this.row(process, width)),
      ...this.operations.map((operation) => this.bar(operation)),
      this.points(),
      `</svg>`,
    ].join("\n");
  }

  /** Shades the time span of the window across all rows. */
  private windowSpan(height: number): string {
    if (this.window.size === 0) return "";
    const window = [...this.window];
    const left = Math.min(...window.map((operation) => this.left(operation)));
    const right = Math.max(...window.map((operation) => this.right(operation)));
    return `<rect class="span" x="${left}" y="0" width="${right - left}" height="${height}"/>`;
  }

  private row(process: string, width: number): string {
    const y = this.middle(process);
    return `<line class="lane" x1="${MARGIN.left}" x2="${width}" y1="${y}" y2="${y}"/>` +
      `<text class="name" x="8" y="${y + 4}">${escaped(process.slice(0, 14))}</text>`;
  }

  private bar(operation: Operation): string {
    const { outcome, process, number } = operation;
    const kind = outcome === "ok" ? "done" : outcome === "fail" ? "failed" : "unknown";
    const blocked = operation === this.violation?.blocked ? " blocked" : "";
    const classes = `${kind}${this.window.has(operation) ? " window" : ""}${blocked}`;
    const left = this.left(operation);
    const width = this.right(operation) - left;
    const top = this.middle(process) - BAR_HEIGHT / 2;
    const text = describeOperation(operation);
    const label = this.isOneObject ? describeOperation(operation, false) : text;
    return [
      `<g class="operation ${classes}" id="operation-${number}">`,
      `<title>${escaped(`process ${process}: ${text} (${spanOf(operation)})`)}</title>`,
      `<rect class="bar" x="${left}" y="${top}" width="${width}" height="${BAR_HEIGHT}" rx="3"/>`,
      // The nested SVG element clips a label that does not fit into the bar.
      `<svg x="${left}" y="${top}" width="${width}" height="${BAR_HEIGHT}">`,
      `<text x="5" y="11">${escaped(label)}</text></svg>`,
      `</g>`,
    ].join("");
  }

  /**
   * Draws the point within its bar at which each operation of the order takes effect, from left to
   * right.
   */
  private points(): string {
    const visibleOperations = this.order.filter(({ calledAt }) => this.columns.has(calledAt));
    const columns: number[] = [];
    for (const { calledAt } of visibleOperations) {
      columns.push(Math.max(columns.at(-1) ?? 0, this.columns.get(calledAt)!));
    }
    const inColumn = Map.groupBy(columns.keys(), (at) => columns[at]);
    const ranks = new Map(this.order.map((operation, at) => [operation, at + 1]));
    const points = visibleOperations.map((operation, at) => {
      const sameColumn = inColumn.get(columns[at])!;
      const part = (sameColumn.indexOf(at) + 1) / (sameColumn.length + 1);
      const x = Math.round(this.x(columns[at] + part) * 10) / 10;
      return { x, y: this.middle(operation.process) + 6, place: ranks.get(operation)! };
    });
    return [
      `<polyline class="order" points="${points.map(({ x, y }) => `${x},${y}`).join(" ")}"/>`,
      ...points.map(({ x, y, place: rank }) =>
        `<circle class="point" cx="${x}" cy="${y}" r="6.5"/>` +
        `<text class="place" x="${x}" y="${y + 3}">${rank}</text>`
      ),
    ].join("\n");
  }

  private x(column: number): number {
    return MARGIN.left + column * EVENT_WIDTH;
  }

  private left({ calledAt }: Operation): number {
    return this.x(this.columns.get(calledAt)!) + 2;
  }

  /**
   * Returns the right edge of a bar. An operation with an unknown outcome extends to the end,
   * because it may take effect at any later time.
   */
  private right({ returnedAt }: Operation): number {
    const column = returnedAt === null ? this.columns.size : this.columns.get(returnedAt)!;
    return this.x(column) - 2;
  }

  private middle(process: string): number {
    return MARGIN.top + (this.rows.get(process)! + 0.5) * ROW_HEIGHT;
  }
}

/** Compares numbers numerically and names alphabetically. */
function byName(left: string, right: string): number {
  const difference = Number(left) - Number(right);
  if (!Number.isNaN(difference)) return difference;
  return left < right ? -1 : left > right ? 1 : 0;
}
