/** This module draws an SVG bar chart that is legible on both light and dark pages. */

import { escaped } from "../../../lib/verify/failure/view.ts";

export interface Bar {
  readonly label: string;
  readonly value: number;
  readonly text: string;
  /** Whether the bar belongs to trilog. Such bars are drawn in the accent colour. */
  readonly isOurs: boolean;
}

export interface Group {
  readonly title: string;
  readonly bars: readonly Bar[];
}

const WIDTH = 760;
const LABEL_WIDTH = 190;
const VALUE_WIDTH = 90;
const BAR_HEIGHT = 16;
const GAP = 4;

const STYLE = `
text { font: 12px system-ui, sans-serif; fill: #24292f }
.title { font-weight: 600 }
.bar { fill: #9aa4b0 }
.ours { fill: #0b6bcb }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .bar { fill: #6e7681 }
  .ours { fill: #58a6ff }
}`;

/** Returns the chart. Each group of bars is scaled to its own largest value. */
export function barChart(title: string, groups: readonly Group[]): string {
  const parts: string[] = [];
  let y = 0;
  for (const { title, bars } of groups) {
    y += 24;
    parts.push(`<text class="title" x="0" y="${y}">${escaped(title)}</text>`);
    y += 8;
    const largest = Math.max(...bars.map(({ value }) => value));
    for (const { label, value, text, isOurs } of bars) {
      const width = Math.max(2, value / largest * (WIDTH - LABEL_WIDTH - VALUE_WIDTH));
      const baseline = y + BAR_HEIGHT - 4;
      const kind = isOurs ? "bar ours" : "bar";
      parts.push(
        `<text x="0" y="${baseline}">${escaped(label)}</text>`,
        `<rect class="${kind}" x="${LABEL_WIDTH}" y="${y}" width="${width.toFixed(1)}" ` +
          `height="${BAR_HEIGHT}" rx="2"/>`,
        `<text x="${(LABEL_WIDTH + width + 6).toFixed(1)}" y="${baseline}">${escaped(text)}</text>`,
      );
      y += BAR_HEIGHT + GAP;
    }
  }
  const size = `viewBox="0 0 ${WIDTH} ${y + 8}" width="${WIDTH}" height="${y + 8}"`;
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size} role="img">
<title>${escaped(title)}</title>
<style>${STYLE}
</style>
${parts.join("\n")}
</svg>
`;
}
