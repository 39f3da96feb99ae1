/** PURE. Editors, email and YAML add whitespace and other text to PEM files, and some parsers reject it. */

/** Removes the whitespace around the lines of a block. */
export function unindented(block: string): string {
  return block.split(/[\r\n]+/).map((line) => line.trim()).filter((line) => line !== "").join("\n");
}

/** Returns the blocks of all certificates in a text, as they are written there. */
export function certificateBlocksIn(text: string): string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
}

/** Returns only the certificates in a text, or the text itself if it has none. */
export function onlyCertificates(text: string): string {
  const blocks = certificateBlocksIn(String(text));
  return blocks.length === 0 ? text : blocks.map((block) => `${unindented(block)}\n`).join("");
}
