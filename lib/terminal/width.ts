/** PURE. This module measures, truncates, wraps and pads text by its width in terminal columns. */

import { eastAsianWidth } from "get-east-asian-width";

/** The segmenter is created lazily, because creating it would double the program's startup time. */
let segmenter: Intl.Segmenter | null = null;

/** Matches a grapheme that terminals draw as an emoji, which takes two columns. */
const EMOJI = /\p{Emoji_Presentation}|\ufe0f/u;

const ASCII_ONLY = /^[\u0020-\u007e]*$/;

/** Splits text into graphemes. A letter and its combining marks form one grapheme. */
function graphemes(text: string): string[] {
  if (ASCII_ONLY.test(text)) return [...text];
  segmenter ??= new Intl.Segmenter(undefined, { granularity: "grapheme" });
  return Array.from(segmenter.segment(text), ({ segment }) => segment);
}

/** Returns the width of one grapheme, which is 0, 1 or 2 columns. */
function graphemeWidth(grapheme: string): number {
  if (/^[\p{Mark}\u200b-\u200f\u2060]+$/u.test(grapheme)) return 0;
  return EMOJI.test(grapheme) ? 2 : eastAsianWidth(grapheme.codePointAt(0) ?? 0);
}

export function textWidth(text: string): number {
  if (ASCII_ONLY.test(text)) return text.length;
  return graphemes(text).reduce((sum, grapheme) => sum + graphemeWidth(grapheme), 0);
}

/** Returns the text, truncated with `…` if it is wider than `width` columns. */
export function clipped(text: string, width: number): string {
  if (textWidth(text) <= width) return text;
  let prefix = "";
  let usedColumns = 0;
  for (const grapheme of graphemes(text)) {
    const nextWidth = graphemeWidth(grapheme);
    if (usedColumns + nextWidth > width - 1) break;
    prefix += grapheme;
    usedColumns += nextWidth;
  }
  return width < 1 ? "" : `${prefix}…`;
}

/** Wraps the text into rows of at most `width` columns, breaking at spaces if possible. */
export function wrapped(text: string, width: number): string[] {
  if (textWidth(text) <= width || width < 1) return [text];
  const rows: string[] = [];
  let row = "";
  let usedColumns = 0;
  for (const grapheme of graphemes(text)) {
    const nextWidth = graphemeWidth(grapheme);
    if (usedColumns + nextWidth > width) {
      const breakIndex = grapheme === " " ? row.length : row.lastIndexOf(" ") + 1;
      rows.push((breakIndex > 0 ? row.slice(0, breakIndex) : row).trimEnd());
      row = breakIndex > 0 ? row.slice(breakIndex) : "";
      usedColumns = textWidth(row);
      if (grapheme === " ") continue;
    }
    row += grapheme;
    usedColumns += nextWidth;
  }
  return row === "" ? rows : [...rows, row];
}

/** Pads the text with spaces to `width` columns. Wider text is returned unchanged. */
export function padded(text: string, width: number, align: "left" | "right" = "left"): string {
  const space = " ".repeat(Math.max(0, width - textWidth(text)));
  return align === "right" ? space + text : text + space;
}
