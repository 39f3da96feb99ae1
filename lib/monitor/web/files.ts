/**
 * This module holds the files that all of trilog's pages share: the style sheet, and preact with
 * htm (see `vendor/README.md`).
 */

import preact from "./vendor/preact.js" with { type: "text" };
import style from "./style.css" with { type: "text" };

/** The files' contents by URL path. */
export const SHARED_FILES: Readonly<Record<string, string>> = {
  "/web/vendor/preact.js": preact,
  "/web/style.css": style,
};
