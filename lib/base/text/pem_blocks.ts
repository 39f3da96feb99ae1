/** PURE. Editors, email and YAML add whitespace and other text to PEM files, and some parsers reject it. */

/** Removes the whitespace around the lines of a block. */
export function unindented(block: string): string {
  return block.split(/[\r\n]+/).map((line) => line.trim()).filter((line) => line !== "").join("\n");
}

/** Returns only the certificates in a text, or the text itself if it has none. */
export function certificateBlocksOf(text: string): string {
  const blocks = String(text).match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g);
  return blocks?.map((block) => `${unindented(block)}\n`).join("") ?? text;
}
