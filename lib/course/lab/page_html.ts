/** This module assembles the lab's page as a single self-contained HTML file. */

import { escaped } from "../../verify/failure/view.ts";
import type { Recording } from "../../verify/failure/recording.ts";

export interface PageParts {
  /** The page's script, bundled into one module without imports. */
  readonly script: string;
  readonly style: string;
  /** The licence notices of the libraries in the script. */
  readonly licences: string;
  /** The URL fragment that the page opens if its URL has none. See `engine/link.ts`. */
  readonly run?: string;
  /** A recording to show instead of the lab. */
  readonly recording?: Recording;
}

/**
 * Returns the HTML of the page. Its content security policy allows only this exact script and style
 * sheet, and no network access.
 */
export async function pageHtml(parts: PageParts): Promise<string> {
  const { script, style, licences, run = "", recording } = parts;
  const code = script.replaceAll("</script", "<\\/script").replaceAll("<!--", "<\\!--");
  const policy = [
    "default-src 'none'",
    `script-src '${await sourceHash(code)}'`,
    `style-src '${await sourceHash(style)}'`,
    "img-src data:",
    "base-uri 'none'",
    "form-action 'none'",
  ].join("; ");
  return `<!doctype html>
<html lang="en" data-run="${escaped(run)}">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>trilog lab</title>
<link rel="icon" href="data:,">
<style>${style}</style>
</head>
<body>
<div id="lab"></div>
${recording === undefined ? "" : dataBlock(recording)}
<dialog id="about" aria-labelledby="about-title">
<h2 id="about-title">About the lab</h2>
<p>This page runs the Raft core, the storage, the replica layer and the simulator of trilog. They
are the same code as in the program, compiled for the browser. It loads nothing and sends nothing.</p>
<p>Keys: K plays and pauses, E runs one event, M goes to the next message, Home goes to the start.
Drag from one node to another to cut their link. Hold Shift to cut only one direction.</p>
<details><summary>Licences</summary><pre tabindex="0">${escaped(licences)}</pre></details>
<form method="dialog"><button>Close</button></form>
</dialog>
<script type="module">${code}</script>
</body>
</html>
`;
}

/** Embeds a recording as a JSON data block, which the browser does not execute. */
function dataBlock(recording: Recording): string {
  const data = JSON.stringify(recording).replaceAll("<", "\\u003c");
  return `<script type="application/json" id="recording">${data}</script>`;
}

async function sourceHash(text: string): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  return `sha256-${new Uint8Array(digest).toBase64()}`;
}
